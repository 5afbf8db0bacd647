import type { Shortfall } from '../../base/shortfall.js';
import type { Manifest } from './manifest.js';

/*
 * A member may know that its data is wrong, and its snapshot still passes every check. Such a backup
 * is *doubtful*: it is stored, because it may be the only copy, but it never counts as a sound one.
 */

export function isDoubtful({ manifest }: { readonly manifest: Manifest | Error }): boolean {
  return !(manifest instanceof Error) && manifest.doubt !== undefined;
}

export function withoutDoubtful<T extends { readonly manifest: Manifest | Error }>(
  backups: readonly T[],
): T[] {
  return backups.filter((backup) => !isDoubtful(backup));
}

export function doubtText({ name, doubt }: Pick<Manifest, 'name' | 'doubt'>): string {
  return `the backup ${name} is doubtful, and may have wrong data: ${doubt}`;
}

/** Returns the shortfall with which the maker of a doubtful backup ends, after it has stored that. */
export function doubtShortfalls(
  backup: Pick<Manifest, 'name' | 'doubt' | 'imported'>,
): Shortfall[] {
  if (backup.doubt === undefined) return [];
  const hint = backup.imported
    ? undefined
    : 'add a sound member to --endpoints, or back up the source of a standby; run "etcdkit doctor" for the repair';
  return [{ kind: 'doubtful-data', text: doubtText(backup), hint }];
}

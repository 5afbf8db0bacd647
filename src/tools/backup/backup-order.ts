import { MINUTE } from '../../base/period.js';
import { backupName, backupOf } from '../stores/file-names.js';
import type { StoredFile } from '../stores/store.js';
import type { Manifest } from './manifest.js';

/*
 * Puts backups into the order in which they were really made. A backup is named after the time of
 * its start, so the names normally give that order. But a backup that was made while a clock was
 * ahead would sort last for a long time, and would be restored as "the latest". Each manifest
 * therefore lists the backups that already existed although their names are later (`made_after`).
 */

/** A time that is further ahead than this comes from a wrong clock. */
const CLOCK_TOLERANCE_MILLIS = 5 * MINUTE;
/** The most names that {@link Manifest.made_after} lists. */
const MAX_LATER_NAMES = 1000;

interface Named {
  readonly name: string;
  readonly manifest: Manifest | Error;
}

export function isInFuture(millis: number, nowMillis: number): boolean {
  return millis > nowMillis + CLOCK_TOLERANCE_MILLIS;
}

/** Returns the names of the backups that have a manifest or a snapshot, sorted. */
export function backupNames(files: readonly StoredFile[]): string[] {
  return [...new Set(files.flatMap(({ name }) => backupOf(name) ?? []))].sort();
}

/**
 * Returns the existing backups whose names are later than that of a backup that starts now. They go
 * into its {@link Manifest.made_after}.
 */
export function laterNames(files: readonly StoredFile[], nowMillis: number): string[] {
  const own = backupName(nowMillis);
  return backupNames(files)
    .filter((name) => name > own)
    .slice(-MAX_LATER_NAMES);
}

/**
 * Returns backups in the order in which they were made. That is the order of their names, unless a
 * clock was wrong.
 * @param backups sorted by name
 */
export function inOrderOfMaking<T extends Named>(backups: readonly T[], nowMillis: number): T[] {
  const future = backups.flatMap(({ manifest }) =>
    manifest instanceof Error || !isInFuture(Date.parse(manifest.startedAt), nowMillis)
      ? []
      : [manifest],
  );
  const newestFirst: T[] = [];
  for (const backup of backups.toReversed()) {
    const { manifest } = backup;
    const earlier = new Set(
      manifest instanceof Error ? [] : (manifest.made_after ?? overtaken(manifest, future)),
    );
    const at = earlier.size === 0 ? -1 : newestFirst.findIndex(({ name }) => earlier.has(name));
    newestFirst.splice(at < 0 ? newestFirst.length : at, 0, backup);
  }
  return newestFirst.reverse();
}

/**
 * Stands in for `made_after` in a manifest of an earlier etcdkit release, which lacks the field.
 * Returns the backups of the same cluster that are dated in the future but have a lower revision
 * than `manifest`, and so must have been made before it.
 */
function overtaken(manifest: Manifest, future: readonly Manifest[]): string[] {
  if (future.includes(manifest)) return [];
  return future
    .filter((other) => other.clusterId === manifest.clusterId && other.revision < manifest.revision)
    .map(({ name }) => name);
}

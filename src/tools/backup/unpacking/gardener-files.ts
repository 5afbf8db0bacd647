import { shellWord } from '../../../base/shell-word.js';
import type { Shortfall } from '../../../base/shortfall.js';
import type { BackupStore, StoredFile } from '../../stores/store.js';

/*
 * Gardener's etcd-backup-restore keeps full snapshots, which etcdkit reads, and deltas with the
 * changes after them, which it does not. Both have their first and last revision and a Unix time in
 * their names, as in `Full-00000000-00000002-1790000000.gz`.
 */

const GARDENER_FILE = /^(Full|Incr)-\d+-(\d+)-(\d+)(?:\.[\w.]+)?$/;
const SHOWN_FILES = 3;

export interface GardenerFile {
  readonly name: string;
  readonly isFull: boolean;
  readonly revision: number;
  readonly seconds: number;
}

export function gardenerFile(name: string): GardenerFile | undefined {
  const [, kind, revision, seconds] = GARDENER_FILE.exec(name) ?? [];
  if (kind === undefined) return undefined;
  return { name, isFull: kind === 'Full', revision: Number(revision), seconds: Number(seconds) };
}

/**
 * Returns a shortfall if deltas follow a full snapshot.
 * @param full default: the latest one
 */
export function unreadDeltas(
  store: BackupStore,
  files: readonly StoredFile[],
  full?: GardenerFile,
): Shortfall[] {
  const all = files
    .flatMap(({ name }) => gardenerFile(name) ?? [])
    .sort((a, b) => a.seconds - b.seconds || a.revision - b.revision);
  const base = full ?? all.findLast(({ isFull }) => isFull);
  if (base === undefined) return [];
  const later = all.filter(
    ({ isFull, revision, seconds }) =>
      !isFull && revision > base.revision && seconds >= base.seconds,
  );
  if (later.length === 0) return [];
  const names = later.slice(0, SHOWN_FILES).map(({ name }) => name);
  const more = later.length > names.length ? ` and ${later.length - names.length} more` : '';
  return [
    {
      kind: 'unread',
      text: `the changes after ${base.name}, up to revision ${later.at(-1)?.revision}, are in Gardener's deltas, which etcdkit cannot read: ${names.join(', ')}${more}`,
      hint: `Gardener's "etcdbrctl restore" applies them\nfor the full snapshot alone, name ${shellWord(store.locate(base.name))} --rev=${base.revision}`,
    },
  ];
}

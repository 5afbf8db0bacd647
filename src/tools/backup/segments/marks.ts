import type { Period } from '../../../base/period.js';
import { backupName } from '../../stores/file-names.js';
import { type BackupStore, listedInstead, writeStored } from '../../stores/store.js';
import { millisOfName, NAME_TIME } from './segment.js';

/**
 * The state of a cluster that no watch reports, so that only a full backup stores it. `users`
 * includes roles and passwords.
 */
export type Unwatched = 'users' | 'members';

/**
 * A note of the backup follower about the segments of one backup, which a restore or a prune must
 * know. A mark is an empty file whose name says everything, so that it can be read from a listing,
 * without a decryption key.
 */
export type Mark = { readonly backup: string } & (
  | /** Changes in this period have no exact times: the watch stalled or the clock jumped ahead. */
  ({ readonly kind: 'untimed' } & Period)
  /**
   * The users or the members changed while the cluster was at this revision or a later one, or the
   * users could not be read after it.
   */
  | { readonly kind: Unwatched; readonly revision: number }
  /** `--keep-within` asked to keep every state of a period of this length. */
  | { readonly kind: 'window'; readonly millis: number }
);

const MARK_FILE = new RegExp(
  `^(${NAME_TIME})\\.(?:(${NAME_TIME})_(${NAME_TIME})\\.untimed|(\\d{1,16})\\.(users|members)|(\\d{1,16})s\\.window)$`,
);

export function markFile(mark: Mark): string {
  if (mark.kind === 'window') return `${mark.backup}.${Math.ceil(mark.millis / 1000)}s.window`;
  const facts =
    mark.kind === 'untimed'
      ? `${backupName(mark.fromMillis)}_${backupName(mark.untilMillis)}`
      : mark.revision;
  return `${mark.backup}.${facts}.${mark.kind}`;
}

/** @throws StoreError */
export async function writeMark(store: BackupStore, mark: Mark): Promise<void> {
  const file = markFile(mark);
  await writeStored(store, file).catch((error: unknown) => listedInstead(store, file, error));
}

/** Returns undefined if the file is not a mark. */
export function parseMark(file: string): Mark | undefined {
  const [, backup, from = '', until = '', revision, kind, seconds] = MARK_FILE.exec(file) ?? [];
  if (backup === undefined) return undefined;
  if (seconds !== undefined) return { backup, kind: 'window', millis: 1000 * Number(seconds) };
  if (kind === 'users' || kind === 'members') return { backup, kind, revision: Number(revision) };
  const [fromMillis, untilMillis] = [millisOfName(from), millisOfName(until)];
  return fromMillis < untilMillis
    ? { backup, kind: 'untimed', fromMillis, untilMillis }
    : undefined;
}

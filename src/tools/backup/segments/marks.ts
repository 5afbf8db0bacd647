import { backupName } from '../manifest.js';
import type { Period } from '../period.js';
import { millisOfName, NAME_TIME } from './segment.js';

/**
 * What a follower knows about the limits of a backup's stored changes. A mark is an empty file, so
 * a listing shows it to those who have no key.
 */
export type Mark = { readonly backup: string } & (
  | /** The follower was interrupted, or its clock jumped ahead. */
  ({ readonly kind: 'untimed' } & Period)
  /** Users, roles or passwords changed while the cluster was at this revision or a later one. */
  | { readonly kind: 'users'; readonly revision: number }
  /** The follower was told to keep every state of a period of this length. */
  | { readonly kind: 'window'; readonly millis: number }
);

const MARK_FILE = new RegExp(
  `^(${NAME_TIME})\\.(?:(${NAME_TIME})_(${NAME_TIME})\\.untimed|(\\d{1,16})\\.users|(\\d{1,16})s\\.window)$`,
);

export function markFile(mark: Mark): string {
  if (mark.kind === 'window') return `${mark.backup}.${Math.ceil(mark.millis / 1000)}s.window`;
  const facts =
    mark.kind === 'users'
      ? mark.revision
      : `${backupName(mark.fromMillis)}_${backupName(mark.untilMillis)}`;
  return `${mark.backup}.${facts}.${mark.kind}`;
}

/** Returns undefined if the file is not a mark. */
export function parseMark(file: string): Mark | undefined {
  const [, backup, from = '', until = '', revision, seconds] = MARK_FILE.exec(file) ?? [];
  if (backup === undefined) return undefined;
  if (seconds !== undefined) return { backup, kind: 'window', millis: 1000 * Number(seconds) };
  if (revision !== undefined) return { backup, kind: 'users', revision: Number(revision) };
  const [fromMillis, untilMillis] = [millisOfName(from), millisOfName(until)];
  return fromMillis < untilMillis
    ? { backup, kind: 'untimed', fromMillis, untilMillis }
    : undefined;
}

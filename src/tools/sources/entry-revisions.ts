import { keyText } from '../../base/bytes.js';
import { crc32c } from '../../base/crc32c.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { EntryFields } from '../../protocol/proto/hot/entry.js';
import { messageOf } from '../../protocol/proto/text/message-schema.js';
import { decodeEntryContent } from '../offline/logs/decode-entry.js';
import { readEntries } from '../offline/logs/dump-outline.js';
import { findLogDirectory, KeptSegments } from '../offline/logs/log-directory.js';
import { openWholeLog } from '../offline/logs/open-log.js';
import { writtenKeys } from '../offline/logs/written-keys.js';
import { appliedIndex } from './logged-writes.js';
import { isWithin, type RangeBounds } from './range-bounds.js';
import { ALL_KEYS, type KeySource } from './source.js';

/** Maximum number of revisions that are compared with a log, counted back from the current one. */
export const MAX_REVISIONS = 1_000_000;
/** Maximum number of consecutive entries without effect, such as failed transactions. */
const MAX_SKIPPED = 10_000;
/** Maximum number of attempts to read a running member's revision without a concurrent commit. */
const MAX_LOOKS = 10;

/** The first change of a revision. */
interface RevisionChange {
  readonly revision: number;
  readonly isDelete: boolean;
  readonly key: string;
  readonly checksum: number;
}

interface PossibleWrite {
  readonly isDelete: boolean;
  readonly keys: RangeBounds;
  /** Undefined if the put keeps the existing value. */
  readonly checksum: number | undefined;
}

/** An entry that may have changed keys. */
interface WritingEntry {
  readonly index: number;
  readonly writes: readonly PossibleWrite[];
  /** Whether a lease was revoked, which deletes its keys. */
  readonly revokes: boolean;
}

/**
 * Finds the log entries that created the revisions `from` to `to`. A log contains no revisions, so
 * the entries are matched with the changes in the member's database, working backwards from the
 * last change.
 * @param path a data directory or WAL directory
 * @param source the database of that directory
 * @returns a map from the index of each entry to its revision
 * @throws EtcdError Compacted if revision `from` was compacted; RangeError if too many revisions
 *   follow it
 */
export async function entryRevisions(
  fs: Fs,
  path: string,
  source: KeySource,
  from: number,
  to: number,
): Promise<Map<number, number>> {
  const files = new KeptSegments(fs);
  try {
    const { current, lastIndex } = await databaseState(fs, path, source);
    const changes: RevisionChange[] = [];
    for await (const batch of source.changes({ range: ALL_KEYS, from, to: current })) {
      for (const { isDelete, keyValue } of batch) {
        const { modRevision: revision, key, value } = keyValue;
        if (changes.at(-1)?.revision === revision) continue;
        changes.push({ revision, isDelete, key: keyText(key), checksum: crc32c(value) });
      }
      if (changes.length > MAX_REVISIONS) {
        throw new RangeError(`more than ${MAX_REVISIONS} revisions follow ${from}`);
      }
    }
    let entries: WritingEntry[] = [];
    const { directory, outline } = await openWholeLog(fs, files, path, 0);
    await readEntries(files, directory, outline, (entry) => {
      const writing = entry.index > lastIndex ? undefined : writingEntry(entry);
      if (writing !== undefined) entries.push(writing);
      if (entries.length >= 2 * MAX_REVISIONS) entries = entries.slice(-MAX_REVISIONS);
    });
    return matched(changes, entries, to);
  } finally {
    await files.close();
  }
}

/** Returns the revision of a database, and the index of the last entry that it contains. */
async function databaseState(
  fs: Fs,
  path: string,
  source: KeySource,
): Promise<{ readonly current: number; readonly lastIndex: number }> {
  const directory = await findLogDirectory(fs, path);
  for (let look = 1; ; look++) {
    const before = await appliedIndex(fs, directory);
    const { current } = await source.revisions();
    const lastIndex = await appliedIndex(fs, directory);
    if (before === lastIndex || look === MAX_LOOKS) return { current, lastIndex };
  }
}

function writingEntry(entry: EntryFields): WritingEntry | undefined {
  const content = decodeEntryContent(entry);
  if (content.kind !== 'request') return undefined;
  const writes = [...writtenKeys(content.request)].map(
    ({ isDelete, key, end, value, keepsValue }): PossibleWrite => ({
      isDelete,
      keys: { start: keyText(key), end: end && keyText(end) },
      checksum: keepsValue ? undefined : crc32c(value),
    }),
  );
  const revokes = messageOf(content.request, 'lease_revoke') !== undefined;
  return writes.length > 0 || revokes ? { index: entry.index, writes, revokes } : undefined;
}

function matched(
  changes: readonly RevisionChange[],
  entries: readonly WritingEntry[],
  to: number,
): Map<number, number> {
  const revisions = new Map<number, number>();
  let before = entries.length;
  for (const change of changes.toReversed()) {
    const lowest = Math.max(0, before - MAX_SKIPPED);
    let at = before - 1;
    while (at >= lowest && !couldMake(entries[at] as WritingEntry, change)) at--;
    if (at < lowest) continue;
    before = at;
    if (change.revision <= to) revisions.set((entries[at] as WritingEntry).index, change.revision);
  }
  return revisions;
}

function couldMake({ writes, revokes }: WritingEntry, change: RevisionChange): boolean {
  if (change.isDelete && revokes) return true;
  return writes.some(
    ({ isDelete, keys, checksum }) =>
      isDelete === change.isDelete &&
      isWithin(change.key, keys) &&
      (isDelete || checksum === undefined || checksum === change.checksum),
  );
}

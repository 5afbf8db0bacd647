import { keyBytes, keyText } from '../../base/bytes.js';
import { routineOfKey } from '../../tools/decoding/routine-changes.js';
import type { JoinedSource } from '../../tools/sources/abilities.js';
import { ALL_KEYS, type CountedChanges } from '../../tools/sources/source.js';
import type { IndexedChange } from './indexed-change.js';
import type { Span } from './page/api.js';

/*
 * Lets the page's timeline show weeks of stored changes without fetching them. The index of a file
 * of changes says how often each key changed in it, which is all that a bar needs.
 * `ChangeIndex.readOrCount` uses this for spans with more changes than it can keep.
 */

/**
 * All changes of a file are drawn at one time, because its index has no times. With fewer files
 * than this, the timeline would be too coarse.
 */
const MIN_FILES = 30;
/** Counting stops at this many entries. There is one entry for each key of each file. */
const MAX_ENTRIES = 200_000;
/** Revisions that no index covers must be read in full. Counting stops at this many of them. */
const MAX_READ_REVISIONS = 200_000;

/**
 * The changes of a span, without those of routine keys such as heartbeats and events. Most entries
 * come from an index, and stand for all changes of one key in one file.
 */
export interface CountedPast extends Span {
  readonly changes: readonly IndexedChange[];
}

/**
 * Counts the changes of all keys from the indexes of stored changes. Revisions that no index covers
 * are read in full. It works from the newest file backwards, so the result begins later than the
 * span if a limit is reached. Returns undefined if fewer than {@link MIN_FILES} indexes can be
 * used.
 */
export async function countPast(
  source: Pick<JoinedSource, 'counts' | 'parts' | 'changes'>,
  span: Span,
  signal: AbortSignal,
): Promise<CountedPast | undefined> {
  const files = await source.counts(span);
  if (files.length < MIN_FILES) return undefined;
  const newestFirst: (readonly IndexedChange[])[] = [];
  let [from, entries, readRevisions, usedFiles] = [span.to + 1, 0, 0, 0];
  const add = (first: number, changes: readonly IndexedChange[]): void => {
    newestFirst.push(changes);
    entries += changes.length;
    from = first;
  };
  // The last round has no file, and reads the revisions before the oldest one.
  for (const file of [...files.toReversed(), undefined]) {
    signal.throwIfAborted();
    const first = file === undefined ? span.from : file.to + 1;
    // Gaps are not read. The timeline only marks them with stripes, and computing their net changes
    // would fetch the full backups on both sides.
    const between = source.parts(first, from - 1).filter(({ isGap }) => !isGap);
    for (const part of between) readRevisions += part.to - part.from + 1;
    if (readRevisions > MAX_READ_REVISIONS || entries > MAX_ENTRIES) break;
    add(first, await changesIn(source, between));
    if (file === undefined) break;
    add(file.from, entriesOf(file));
    usedFiles++;
  }
  if (usedFiles < MIN_FILES) return undefined;
  return { from, to: span.to, changes: newestFirst.reverse().flat() };
}

function entriesOf({ from, to, time, keys }: CountedChanges): IndexedChange[] {
  const entries: IndexedChange[] = [];
  for (const { key, changes, deletions } of keys()) {
    if (routineOfKey(keyBytes(key)) !== undefined) continue;
    const counted = { from, writes: changes - deletions, deletions };
    entries.push({ revision: to, key, isDelete: false, time, counted });
  }
  return entries;
}

async function changesIn(
  source: Pick<JoinedSource, 'changes'>,
  spans: readonly Span[],
): Promise<IndexedChange[]> {
  const found: IndexedChange[] = [];
  for (const { from, to } of spans) {
    for await (const batch of source.changes({ range: ALL_KEYS, from, to, acceptsLoss: true })) {
      for (const { isDelete, keyValue, time } of batch) {
        if (routineOfKey(keyValue.key) !== undefined) continue;
        found.push({ revision: keyValue.modRevision, key: keyText(keyValue.key), isDelete, time });
      }
    }
  }
  return found;
}

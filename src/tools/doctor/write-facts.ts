/** The facts about who writes to the database, from a sample of its latest revisions. */

import { counted } from '../../base/counted.js';
import { humanizeBytes } from '../../base/go-format.js';

/** A key that was rewritten often. */
export interface HotKey {
  /** Formatted as the CLI prints keys; undefined if key names are omitted. */
  readonly key: string | undefined;
  /** The key as the argument of a command; undefined if it is omitted, or is no text. */
  readonly argument: string | undefined;
  readonly writes: number;
  readonly bytes: number;
  /** Its rate of writes while the doctor sampled the metrics. */
  readonly perSecond: number;
  /** Kubernetes' field managers of its latest changes. Clients choose these names themselves. */
  readonly writers: readonly string[];
  /** The paths of the fields that most of its latest writes have changed. */
  readonly fields: readonly string[];
  /** Whether most of these writes reverted a field that the write before had changed. */
  readonly isFlapping: boolean;
}

/** A prefix that has a good part of the writes. */
export interface WrittenPrefix extends Pick<HotKey, 'argument' | 'bytes'> {
  /** Formatted as the CLI prints keys; undefined if key names are omitted. */
  readonly prefix: string | undefined;
  /** The number of different keys that were written. */
  readonly keys: number;
  readonly puts: number;
  readonly deletes: number;
  /** The part of `bytes` that is in additional keys, and that no compaction frees. */
  readonly addedBytes: number;
}

export interface RecentWrites {
  /** The last revision that was read. */
  readonly revision: number;
  /** The number of revisions that were read. */
  readonly revisions: number;
  /** The size of their keys and values. */
  readonly bytes: number;
  /** In descending order of bytes. */
  readonly hotKeys: readonly HotKey[];
  /** In descending order of bytes. */
  readonly prefixes?: readonly WrittenPrefix[] | undefined;
}

/** Returns the prefix that has most of some measure of the latest revisions, if one has. */
export function dominantPrefix(
  recentWrites: RecentWrites | undefined,
  measure: (prefix: WrittenPrefix) => number,
  all = recentWrites?.bytes ?? 0,
): WrittenPrefix | undefined {
  return recentWrites?.prefixes?.find((each) => measure(each) > all / 2);
}

export function writtenText(
  recentWrites: RecentWrites | undefined,
  written: WrittenPrefix,
): string {
  const { prefix = 'a prefix', keys, puts, deletes, bytes } = written;
  const { revisions = 0, bytes: allBytes = 0 } = recentWrites ?? {};
  const deletions = deletes > 0 ? ` and ${counted(deletes, 'deletion')}` : '';
  return `${prefix} had ${counted(puts, 'put')}${deletions} of ${counted(keys, 'key')} in the last ${revisions} revisions (${humanizeBytes(bytes)} of ${humanizeBytes(allBytes)})`;
}

/** Removes the names of keys, and those of fields, which are part of the values. */
export function withoutNames(writes: RecentWrites): RecentWrites {
  const unnamed = { key: undefined, argument: undefined, fields: [] };
  return {
    ...writes,
    hotKeys: writes.hotKeys.map((each) => ({ ...each, ...unnamed })),
    prefixes: writes.prefixes?.map((each) => ({ ...each, prefix: undefined, argument: undefined })),
  };
}

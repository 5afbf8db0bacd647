import { createHash } from 'node:crypto';
import { type KeyText, keyText } from '../../../base/bytes.js';
import { isPlainObject, type PlainValue } from '../../../base/plain-value.js';
import type { TimeBounds } from '../../../base/time-span.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodeOptions, decodeValue } from '../../decoding/decode-value.js';
import { valueAt } from '../../decoding/object-fields.js';
import { userContent } from '../../decoding/routine-changes.js';
import type { RevisionSpan } from '../../sources/source.js';
import type { UserChanges } from './user-changes.js';

/*
 * A trail has what users have done to some keys in a span of revisions, with hashes in place of the
 * values. It shows where a key has returned to an earlier content, which is how `earlier-runs.ts`
 * recognizes the writes of a revert.
 */

/** Maximum number of changes in a trail. Each takes about 300 bytes of memory. */
const MAX_CHANGES = 2_000_000;

export interface Content {
  readonly hash: string;
  readonly lease: bigint;
  readonly isObject: boolean;
}

/** A side is undefined while the key does not exist, or is an object whose deletion has begun. */
export interface TrailChange {
  readonly key: KeyText;
  readonly commit: Commit;
  readonly before: Content | undefined;
  readonly after: Content | undefined;
  /** The neighbouring changes of the same key within the trail. */
  readonly earlier: TrailChange | undefined;
  later: TrailChange | undefined;
}

/** The changes of one revision, or the net changes of a gap. */
export interface Commit {
  readonly first: number;
  readonly last: number;
  readonly isGap: boolean;
  /** Only changes from backups have their time with them. */
  readonly time: TimeBounds | undefined;
  readonly changes: TrailChange[];
}

/** Returns the commits of a span, oldest first, or undefined if they have too many changes. */
export async function readTrail(
  userChanges: UserChanges,
  span: RevisionSpan,
): Promise<Commit[] | undefined> {
  const { decoding } = userChanges.search;
  const commits: Commit[] = [];
  const lastChanges = new Map<KeyText, TrailChange>();
  let count = 0;
  for await (const changes of userChanges.read(span)) {
    for (const change of changes) {
      if (!(await userChanges.isByUser(change))) continue;
      const { isDelete, keyValue, previous, gap, time } = change;
      const key = keyText(keyValue.key);
      const earlier = lastChanges.get(key);
      const isHashed = earlier?.after && earlier.commit.last === previous?.modRevision;
      const before = isHashed ? earlier.after : contentOf(previous, decoding);
      const after = isDelete ? undefined : contentOf(keyValue, decoding);
      if (before === undefined && after === undefined) continue;
      if (++count > MAX_CHANGES) return undefined;
      const { from: first = keyValue.modRevision, to: last = first } = gap ?? {};
      if (commits.at(-1)?.last !== last)
        commits.push({ first, last, isGap: gap !== undefined, time, changes: [] });
      const commit = commits.at(-1) as Commit;
      const noted: TrailChange = { key, commit, before, after, earlier, later: undefined };
      if (earlier !== undefined) earlier.later = noted;
      lastChanges.set(key, noted);
      commit.changes.push(noted);
    }
  }
  return commits;
}

/** Whether `written` is what a revert to `wanted` writes. It may leave out a lease that is gone. */
export function restores(written: Content | undefined, wanted: Content | undefined): boolean {
  if (written === undefined || wanted === undefined) return written === wanted;
  return written.hash === wanted.hash && (written.lease === wanted.lease || written.lease === 0n);
}

/** An object counts with the fields that users set, because a revert keeps its present status. */
export function contentOf(
  keyValue: KeyValue | undefined,
  decoding: DecodeOptions,
): Content | undefined {
  if (keyValue === undefined) return undefined;
  const { key, value, lease } = keyValue;
  const decoded = decodeValue(key, value, { ...decoding, showSecrets: true });
  const object = decoded?.storage === 'encrypted' || decoded?.damage ? undefined : decoded?.object;
  if (object && valueAt(object, 'metadata', 'deletionTimestamp')) return undefined;
  const hashed = object ? JSON.stringify(userContent(object), canonical) : value;
  const hash = createHash('sha1').update(hashed).digest('binary');
  return { hash, lease, isObject: decoded !== undefined };
}

/** Makes the JSON of a value independent of the order of its members. */
function canonical(_name: string, value: PlainValue): PlainValue {
  if (typeof value === 'bigint') return String(value);
  if (!isPlainObject(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}

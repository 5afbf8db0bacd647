/**
 * A restored member begins a new cluster with the old keys. This file works out which rows of the
 * snapshot must change for that: the members, the position in the Raft log and, on request, the
 * latest revision and the switch for authentication.
 */

import type { FirstMember } from '../../../member/bootstrap/new-member.js';
import { FollowState } from '../../../protocol/proto/gen/etcdkitpb/follow.js';
import { BUCKETS, type Bucket, type Row, type RowBatch } from '../../../storage/backend/backend.js';
import { numberRow } from '../../../storage/backend/row-form.js';
import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { type DatabaseRowsOptions, databaseRows } from '../../../storage/bbolt/database-rows.js';
import { FOLLOW_STATE_KEY, isFollowRow } from '../../../storage/follow-rows.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import { encodeRevisionKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { renamedBucketFault } from '../database/renamed-bucket.js';
import { userKeyOf } from '../keys/key-rows.js';

/** The restored member and its cluster. */
export interface RestoredCluster {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  /** Sorted by id. The `context` of each is its JSON, which is also the value of its row. */
  readonly peers: readonly FirstMember[];
}

/** Term of all log entries of a restored member. */
export const RESTORED_TERM = 1;

const REPLACED_BUCKETS = ['members', 'members_removed', 'meta'] as const;
type ReplacedBucket = (typeof REPLACED_BUCKETS)[number];

/** Whether a restore writes all rows of a bucket anew. */
export function isReplacedBucket(name: string): boolean {
  return REPLACED_BUCKETS.some((replaced) => replaced === name);
}

/** A restored cluster has members of its own, and raises again an alarm that still holds. */
const DISPENSABLE_BUCKETS: readonly Bucket[] = ['alarm', 'members', 'members_removed'];

/** Returns a phrase such as `is damaged: ...` if a restore would go without rows that it needs. */
export async function lostRowsFault(file: BboltFile): Promise<string | undefined> {
  const names: string[] = [];
  for await (const { name } of file.buckets()) names.push(name.toString('latin1'));
  const needed = BUCKETS.filter((bucket) => !DISPENSABLE_BUCKETS.includes(bucket));
  return renamedBucketFault(names, needed);
}

/** The rows of the small buckets that a restore changes in part. */
export type SettingRows = Readonly<Record<'meta' | 'auth', readonly Row[]>>;

/** The changes that a restore makes to the rows of a snapshot. */
export interface RowChanges {
  /** New contents of whole buckets, sorted by key. */
  readonly replaced: ReadonlyMap<Bucket, readonly Row[]>;
  /** With `--bump-revision`, the row that is appended to the bucket `key` to raise the revision. */
  readonly lastKeyRow: Row | undefined;
}

/**
 * Returns the highest revision in the bucket `key`, or 0 if the bucket is empty.
 * @throws BboltError
 */
export async function latestRevision(file: BboltFile): Promise<number> {
  const bucket = await file.bucket('key');
  if (bucket === undefined) return 0;
  for await (const [last] of file.walk(bucket, { reverse: true })) {
    if (last === undefined) break;
    userKeyOf(last, file.path);
    return mainRevisionOf(last.key);
  }
  return 0;
}

/**
 * For the snapshot of a standby (`serve --follow`), returns the revision up to which it had copied
 * its source cluster. Returns 0 for any other snapshot. This can be higher than the revision of the
 * last row, because a standby may copy only some prefixes while the source changes other keys.
 * `--bump-revision` counts from the higher of the two.
 */
export function standbyRevision(meta: readonly Row[]): number {
  const row = meta.find(([key]) => key.equals(FOLLOW_STATE_KEY));
  return row === undefined ? 0 : FollowState.decode(row[1]).revision;
}

/**
 * Determines which rows a restore changes.
 * @param meta rows of the bucket `meta`
 * @param bumped revision up to which everything is marked as compacted; undefined if revisions are
 *   not bumped
 */
export function planChanges(
  meta: readonly Row[],
  { peers }: RestoredCluster,
  bumped: number | undefined,
): RowChanges {
  const members = peers.map(({ id, context }): Row => [Buffer.from(id.toString(16)), context]);
  const bump = bumped === undefined ? undefined : planBump(meta, bumped);
  const replaced = new Map<ReplacedBucket, readonly Row[]>([
    ['members', sorted(members)],
    ['members_removed', []],
    ['meta', restoredMeta(bump?.replaced.get('meta') ?? meta, peers)],
  ]);
  return { replaced, lastKeyRow: bump?.lastKeyRow };
}

/** Returns the changes that bump the revision of a snapshot, and leave its members as they are. */
export function planBump(meta: readonly Row[], bumped: number): RowChanges & { lastKeyRow: Row } {
  const revision = encodeRevisionKey(bumped, 0);
  const others = meta.filter(([key]) => !key.equals(META.scheduledCompaction.key));
  const rows = sorted([...others, [META.scheduledCompaction.key, revision]]);
  // The row belongs to no key and has an empty value. It only raises the latest revision.
  return { replaced: new Map([['meta', rows]]), lastKeyRow: [revision, Buffer.alloc(0)] };
}

/**
 * For `--disable-auth`, adds the changes that `auth disable` would make: it clears `authEnabled`,
 * and raises `authRevision` so that tokens issued before are outdated.
 * @param auth rows of the bucket `auth`
 */
export function withAuthDisabled(changes: RowChanges, auth: readonly Row[]): RowChanges {
  const isEnabled = auth.some(([key, value]) => String(key) === 'authEnabled' && value[0] === 1);
  if (!isEnabled) return changes;
  const rows = auth.map(([key, value]): Row => {
    if (String(key) === 'authEnabled') return [key, Buffer.of(0)];
    if (String(key) === 'authRevision')
      return [key, numberRow(Number(value.readBigUInt64BE()) + 1)];
    return [key, value];
  });
  return { ...changes, replaced: new Map([...changes.replaced, ['auth', rows]]) };
}

/**
 * Resets the applied index and term to those of the new, short log. Otherwise a server would treat
 * new entries as already applied.
 */
function restoredMeta(meta: readonly Row[], peers: readonly FirstMember[]): Row[] {
  // A restored standby is an independent cluster, so the rows that name its source are dropped.
  const kept = meta.filter(([key]) => !isFollowRow(key));
  const rows = new Map<string, Buffer>(
    kept.map(([key, value]) => [key.toString('latin1'), Buffer.from(value)]),
  );
  rows.set(META.appliedIndex.name, numberRow(peers.length));
  rows.set(META.term.name, numberRow(RESTORED_TERM));
  // `confState` lists Raft's voters. etcd's own restore leaves the old ones in it, but they do not
  // exist in the new cluster, so we write the new ones.
  if (rows.has(META.confState.name)) rows.set(META.confState.name, confStateJson(peers));
  return sorted([...rows].map(([key, value]): Row => [Buffer.from(key, 'latin1'), value]));
}

function confStateJson(peers: readonly FirstMember[]): Buffer {
  const voters = peers.map(({ id }) => String(id)).join(',');
  return Buffer.from(`{"voters":[${voters}],"auto_leave":false}`);
}

function sorted(rows: Row[]): Row[] {
  return rows.sort(([a], [b]) => a.compare(b));
}

/**
 * Yields the rows of a snapshot with the changes applied. Every row of the bucket `key` is checked.
 * @throws BboltError
 */
export async function* restoredRows(
  file: BboltFile,
  { replaced, lastKeyRow }: RowChanges,
  options: DatabaseRowsOptions = {},
): AsyncGenerator<RowBatch> {
  const inspect: DatabaseRowsOptions['inspect'] = (bucket, element) => {
    if (bucket === 'key') userKeyOf(element, file.path);
  };
  for await (const batch of databaseRows(file, { ...options, inspect })) {
    if (!replaced.has(batch.bucket)) yield batch;
  }
  if (lastKeyRow !== undefined) yield { bucket: 'key', rows: [lastKeyRow] };
  for (const [bucket, rows] of replaced) yield { bucket, rows };
}

/** Adds the buckets that the file lacks, so that all buckets known to etcd exist. */
export async function withAllBuckets(
  file: BboltFile,
  replaced: RowChanges['replaced'],
): Promise<Map<string, readonly Row[]>> {
  const all = new Map<string, readonly Row[]>(BUCKETS.map((name) => [name, []]));
  for await (const { name } of file.buckets()) all.delete(name.toString('latin1'));
  for (const [name, rows] of replaced) all.set(name, rows);
  return all;
}

import { EMPTY_BYTES } from '../../base/bytes.js';
import type { LogPosition } from '../../base/history-match.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import type { RangeBounds } from '../../base/range-bounds.js';
import type { TimeEvidence } from '../../base/time-span.js';
import type { RangeRequest, RangeResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type Event, Event_EventType, type KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../decoding/decode-value.js';
import type { CountedChanges, RevisionSpan, SourceChange } from '../files/keys/changes.js';
import type { BytesFilter, KeyAtRevision } from '../files/keys/index/file-index.js';
import type { CheckedSource } from './completeness.js';

/*
 * The interface through which every reading operation sees keys and their history, `KeySource`,
 * with its requests and results, and helpers that page through any source. `open/open-source.ts`
 * opens one. DESIGN.md explains how several are joined.
 */

/**
 * A key and the end of the range that starts there, as in etcd's requests: an empty `rangeEnd`
 * selects only `key`, and a zero byte selects all keys from `key` on.
 */
export interface SourceRange {
  readonly key: Buffer;
  readonly rangeEnd: Buffer;
}

/** All keys. */
export const ALL_KEYS: SourceRange = { key: FROM_KEY_END, rangeEnd: FROM_KEY_END };

export { prefixRange } from '../../base/key-range.js';
export type { BytesFilter, CountedChanges, RevisionSpan, SourceChange };

/** Returns the rest of a range after `key`. */
function rangeAfter({ rangeEnd }: SourceRange, key: Uint8Array): SourceRange {
  return { key: Buffer.concat([key, FROM_KEY_END]), rangeEnd };
}

/** Revisions whose states cannot be read, apart from the last. */
export interface Gap extends RevisionSpan {
  /** Set if a restore has bumped the revision over them, so that they hide no changes. */
  readonly isSkipped?: true;
}

/** Revisions that a joined history reads from one place. */
export interface HistoryPart extends Gap {
  readonly isGap: boolean;
  /** Whether the running cluster still has them. */
  readonly isLive: boolean;
}

/** Facts that show whether two sources belong to one history, without comparing their keys. */
export interface SourceIdentity {
  readonly clusterId?: bigint | undefined;
  /** Members that the cluster has or had. */
  readonly members?: readonly bigint[] | undefined;
  readonly position?: LogPosition | undefined;
}

/** The full backup that a source begins with. Times are in ms since 1970. */
export interface SourceBackup {
  readonly name: string;
  /** Hexadecimal. */
  readonly clusterId: string;
  readonly revision: number;
  readonly startMillis: number;
  /** Whether that is only the time of another tool's file. */
  readonly mayBeOlder?: boolean | undefined;
  /** Up to when the changes after it are stored, if that is known. */
  readonly untilMillis?: number | undefined;
}

/** The revisions that can be read. */
export interface SourceRevisions {
  /** Revision of the last change. */
  readonly current: number;
  /**
   * Revision of the last compaction, or 0 if there was none. The keys can be read as they were at
   * this revision and at all later ones; changes up to it are gone.
   */
  readonly compacted: number;
  /**
   * Ranges of revisions after `compacted` whose changes are gone. For a gap from 201 to 300, the
   * states 200 and 300 can be read, and none between them.
   */
  readonly gaps?: readonly Gap[];
}

export interface PageRequest {
  readonly range: SourceRange;
  /** Default: the current revision. */
  readonly revision?: number | undefined;
  /** Maximum number of keys, at least 1. */
  readonly limit: number;
  /** Whether to leave the values empty, which is much faster. Default: false. */
  readonly keysOnly?: boolean | undefined;
  /**
   * Whether only the sizes of the values are needed. A file then leaves them empty, and gives
   * {@link KeyPage.valueBytes}. Default: false.
   */
  readonly sizesOnly?: boolean | undefined;
  /** A source that knows the sizes beforehand ends the page once its values have this size. */
  readonly maxBytes?: number | undefined;
  /**
   * The caller needs only the keys that pass this test. A file leaves the others out without decoding
   * them, while a cluster returns all. All pages of a listing should pass the same function.
   */
  readonly filter?: BytesFilter | undefined;
}

/** One page of a range's keys, as they were at one revision. */
export interface KeyPage {
  readonly revision: number;
  /** Sorted by key. */
  readonly keyValues: readonly KeyValue[];
  /** The size of each value, if the source has left the values out. */
  readonly valueBytes?: readonly number[] | undefined;
  /** The part of the range that was not read; undefined after the last key. */
  readonly rest: SourceRange | undefined;
}

/** Returns the fields of etcd's request for a page. */
export function rangeRequestOf({
  range,
  revision = 0,
  limit,
  keysOnly = false,
}: PageRequest): Partial<RangeRequest> {
  return { ...range, revision, limit, keysOnly };
}

/** Returns the page in etcd's response to {@link rangeRequestOf}. */
export function pageOfResponse(
  { range, revision }: PageRequest,
  { header, kvs, more }: RangeResponse,
): KeyPage {
  const last = kvs.at(-1);
  return {
    revision: revision ?? header?.revision ?? 0,
    keyValues: kvs,
    rest: more && last !== undefined ? rangeAfter(range, last.key) : undefined,
  };
}

export interface ChangesRequest {
  readonly range: SourceRange;
  /**
   * The first revision, which must be above the compacted revision. Default: the oldest revision
   * that is not compacted.
   */
  readonly from?: number | undefined;
  /** The last revision. Default: the current revision. */
  readonly to?: number | undefined;
  /**
   * Whether the read goes on if a backup cannot be read. The revisions of that backup then become a
   * gap. A caller sets this if it only displays the changes, and must then ask for the gaps after
   * the read.
   */
  readonly acceptsLoss?: boolean | undefined;
  /**
   * Whether the user has asked for the history that is left, and not for that of certain revisions.
   * A key that has ended with its lease, and of which a log has no trace, then counts as compacted.
   */
  readonly isWhatIsLeft?: boolean | undefined;
  /**
   * Says which keys of the range the caller looks at, so that files of stored changes without these
   * keys need not be fetched. Changes of other keys may be yielded all the same. The filter may be
   * called long before a change is yielded, so its answer for a key must not change.
   */
  readonly keyFilter?: ((key: Buffer) => boolean) | undefined;
  /** As in a {@link PageRequest}. The value of a deletion is empty. */
  readonly filter?: BytesFilter | undefined;
  /**
   * For showing progress: is called with the size of each file of stored changes that has been read
   * or skipped.
   */
  readonly onStoredBytes?: ((bytes: number) => void) | undefined;
}

export function changesOf(events: readonly Event[]): SourceChange[] {
  return events.flatMap(({ type, kv }) =>
    kv === undefined ? [] : [{ isDelete: type === Event_EventType.DELETE, keyValue: kv }],
  );
}

/** Who sent a request, and when, as far as the log tells. */
export interface RequestOrigin {
  /** Index of the log entry. */
  readonly index: number;
  /** Empty if authentication was disabled, or if a lease may have expired. */
  readonly user: string;
  /** The lease whose expiry or revocation deleted the keys. */
  readonly endedLease?: bigint;
  /** The lease that the request gives to a key, if the log has its grant. */
  readonly grant?: { readonly id: bigint; readonly seconds: number };
  /** The ranges of several keys that the request deletes. */
  readonly deletedRanges?: readonly RangeBounds[];
  /**
   * The request was sent at this time or later, in ms since 1970. etcd's log contains no times, but
   * a request id contains the start time of the member that received the request.
   */
  readonly notBefore: number | undefined;
}

/**
 * Says for which revisions a caller needs times. `decoding` and `registryPrefix` are needed to find
 * and read Kubernetes' Leases. Each renewal of a Lease has a time in its value, from which the
 * times of the revisions around it are estimated.
 */
export interface TimesRequest {
  readonly decoding?: DecodeOptions | undefined;
  readonly registryPrefix?: string | undefined;
  /**
   * The times that the caller will turn into revisions, in ms since 1970. Of weeks of stored
   * changes, only the files around these times are read.
   */
  readonly moments?: readonly number[] | undefined;
  /**
   * The changes that the caller will list with their times: those made between the times `since`
   * and `until` (in ms since 1970), with a revision above `after`. A missing field sets no limit.
   */
  readonly listed?: Partial<Record<'since' | 'until' | 'after', number | undefined>> | undefined;
  /**
   * Further limits the changes that the caller will list. A running cluster with a long history gives
   * other revisions only rough times.
   */
  readonly revisions?: RevisionSpan | undefined;
}

/** A key that is wanted as it was at a revision. */
export interface KeyLookup extends KeyAtRevision {
  /**
   * Set if a page of that revision has listed the key. It is then read as the page would, even if a log
   * leaves its value in doubt.
   */
  readonly isListed?: boolean | undefined;
}

/** The keys as they were at a revision. */
interface KeyStates {
  revisions(): Promise<SourceRevisions>;
  page(request: PageRequest): Promise<KeyPage>;
  /** Counts the keys of a range. */
  count(range: SourceRange, revision?: number | undefined): Promise<number>;
  /**
   * Returns the values of the first lookups: of at least one, and of as many more as suit the source.
   * A key that did not exist is undefined. Most callers use {@link keysAt}.
   */
  lookUp(lookups: readonly KeyLookup[]): Promise<(KeyValue | undefined)[]>;
  /** Returns the TTL that a lease was granted with, or undefined if the source lacks the lease. */
  leaseSeconds(id: bigint): Promise<number | undefined>;
  /**
   * Call it before a listing waits for a reader of unknown speed. A file that a running etcd may compact
   * meanwhile is then read from a copy.
   */
  holdStates?(): Promise<void>;
  /** Makes all keys readable, if the source was opened for some only. */
  liftScope(): void;
}

/** The changes of the keys, and their times. */
interface KeyChanges {
  /** Yields the changes of a range in batches, in revision order. */
  changes(request: ChangesRequest): AsyncIterable<readonly SourceChange[]>;
  /** Yields what is known about the times of the revisions, the best evidence first. */
  times(revisions: SourceRevisions, request: TimesRequest): AsyncIterable<TimeEvidence>;
}

/**
 * Keys and their history, from a running cluster, a database file (a snapshot, or the database in a
 * data directory), a write-ahead log, or several of these and backups (`history/`). Nothing is read
 * before it is needed. A source never changes what it reads. What only some sources can do is in
 * `abilities.ts`.
 *
 * With every kind of source, a read of an unavailable revision rejects with EtcdError Compacted or
 * FutureRev. Databases throw the errors of `readDatabase`.
 */
export interface KeySource extends KeyStates, KeyChanges, CheckedSource {
  /** Where the latest state is: in a running cluster, or in files. */
  readonly kind: 'cluster' | 'database';
  /** The name that the user typed. Used in messages. */
  readonly name: string;
  readonly backup?: SourceBackup | undefined;
  identity(): Promise<SourceIdentity>;
  close(): Promise<void>;
}

/** Returns a key as it was at a revision (default: the current one), or undefined. */
export async function keyAt(
  source: Pick<KeySource, 'page'>,
  key: Buffer,
  revision?: number,
): Promise<KeyValue | undefined> {
  const range = { key, rangeEnd: EMPTY_BYTES };
  return (await source.page({ range, revision, limit: 1 })).keyValues[0];
}

/** Maximum number of keys that a source is asked for at once. */
const MAX_LOOKUPS = 4_096;

/**
 * Like {@link keyAt} for many keys, at a fraction of the cost. Yields each lookup with its value, in
 * their order, and in batches of a few megabytes.
 */
export async function* keysAt<Lookup extends KeyLookup>(
  source: Pick<KeySource, 'lookUp'>,
  lookups: readonly Lookup[],
): AsyncGenerator<[Lookup, KeyValue | undefined][]> {
  for (let at = 0, width = MAX_LOOKUPS; at < lookups.length;) {
    const asked = lookups.slice(at, at + width);
    const found = await source.lookUp(asked);
    yield found.map((keyValue, place) => [asked[place] as Lookup, keyValue]);
    at += found.length;
    width = Math.min(MAX_LOOKUPS, 2 * found.length);
  }
}

/** Yields keys that a page of a revision has listed, now with their values. */
export async function* withValues(
  source: Pick<KeySource, 'lookUp'>,
  listed: readonly Pick<KeyValue, 'key'>[],
  revision: number,
): AsyncGenerator<KeyValue[]> {
  const lookups = listed.map(({ key }) => ({ key, revision, isListed: true }));
  for await (const found of keysAt(source, lookups))
    yield found.flatMap(([, keyValue]) => keyValue ?? []);
}

/** Implements {@link KeySource.lookUp} with one read for each key, of which `width` run at once. */
export function lookUpByKey(
  source: Pick<KeySource, 'page'>,
  lookups: readonly KeyLookup[],
  width: number,
): Promise<(KeyValue | undefined)[]> {
  const first = lookups.slice(0, width);
  return Promise.all(first.map(({ key, revision }) => keyAt(source, key, revision)));
}

const FIRST_PAGE_KEYS = 100;
const MAX_PAGE_KEYS = 10_000;
/** The size of the values in a page or a batch. */
export const PAGE_BYTES = 4 * 1024 * 1024;
/** Estimated size in bytes of a key without its value. */
const KEY_BYTES = 100;

export interface KeysRequest extends Omit<PageRequest, 'limit'> {
  /** Number of keys in the first page. Later pages hold about 4 MB each. */
  readonly firstPage?: number | undefined;
}

/** Yields the keys of {@link keyPages} one by one. */
export async function* eachKey(
  source: Pick<KeySource, 'page'>,
  request: KeysRequest,
): AsyncGenerator<KeyValue> {
  for await (const { keyValues } of keyPages(source, request)) yield* keyValues;
}

/** Yields all keys of a range at one revision, page by page. */
export async function* keyPages(
  source: Pick<KeySource, 'page'>,
  { firstPage = FIRST_PAGE_KEYS, ...request }: KeysRequest,
): AsyncGenerator<KeyPage> {
  let limit = firstPage;
  let { revision } = request;
  for (let range: SourceRange | undefined = request.range; range !== undefined;) {
    const asked: PageRequest = { maxBytes: PAGE_BYTES, ...request, range, revision, limit };
    const page = await source.page(asked);
    yield page;
    ({ revision, rest: range } = page);
    const { keyValues } = page;
    if (keyValues.length === 0) continue;
    let bytes = 0;
    for (const { key, value } of keyValues) bytes += KEY_BYTES + key.length + value.length;
    const fitting = Math.floor((PAGE_BYTES * keyValues.length) / bytes);
    limit = Math.max(1, Math.min(MAX_PAGE_KEYS, 4 * limit, fitting));
  }
}

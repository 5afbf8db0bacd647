import { EMPTY_BYTES, type KeyText, keyBytes } from '../../../base/bytes.js';
import { boundsOf, isOneKey, isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import type { TimeBounds, TimeEvidence, TimeSpan } from '../../../base/time-span.js';
import { hashOf } from '../../../base/value-hash.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { logPositionOf } from '../../backup/manifest.js';
import { type Chain, chainOf } from '../../backup/segments/chain.js';
import type { Segment } from '../../backup/segments/segment.js';
import type { SegmentIndex } from '../../backup/segments/segment-index.js';
import type { LiveEntry } from '../../files/keys/live-entries.js';
import type { Shortfall } from '../completeness.js';
import { summaryOf } from '../entry-summary.js';
import {
  type ChangesRequest,
  eachKey,
  fetchByKey,
  type KeyPage,
  type KeySource,
  keyPages,
  type PageRequest,
  type RevisionSpan,
  type SourceChange,
  type SourceIdentity,
  type SourceRange,
  type SourceRevisions,
} from '../source.js';
import { Chronology } from '../time/chronology.js';
import type { WantedKeys } from './block-index.js';
import { type Block, ChainRows, type Changes, type StoreAccess } from './chain-rows.js';
import { withMissingKeyHint } from './missing-key.js';
import { ReadAhead } from './read-ahead.js';

/*
 * Reads a *chain*, which is a full backup with the changes that were stored after it, as a
 * `KeySource`. No database is rebuilt: `chain-rows.ts` fetches only the files that a read needs.
 */

/**
 * The `ChainRows` of this many backups stay open after their use. Comparing the states on both
 * sides of a gap needs two.
 */
const KEPT_CHAINS = 2;
const BATCH = { changes: 1000, bytes: 4 * 1024 * 1024 };
/** The results of a request's `keyFilter` are cached for this many keys. */
const MAX_FILTERED_KEYS = 100_000;
const EVERY_KEY: RangeBounds = { start: '', end: undefined };

interface OpenRows {
  readonly chain: Chain;
  readonly rows: ChainRows;
  /** The number of running reads. Rows that are in use are not closed. */
  users: number;
  /**
   * `ChainRows` caches its fetches, including failed ones. After a failure it is therefore not used
   * again, and the next read creates a new one.
   */
  hasFailed: boolean;
}

/**
 * A cache of `ChainRows`, which hold what has been fetched of one backup so far. All backups of a
 * store share one cache, and it keeps the rows of the most recently used backups.
 */
export class RowCache {
  /** All backups of the history, oldest first. */
  readonly chains: readonly Chain[];
  readonly access: StoreAccess;
  readonly readAhead: ReadAhead;
  scope: RangeBounds;
  /** Most recently used first. */
  #open: OpenRows[] = [];

  constructor(chains: readonly Chain[], access: StoreAccess, scope: SourceRange) {
    this.chains = chains;
    this.access = access;
    this.readAhead = new ReadAhead(access.store, chains, access.indexFiles ?? new Set());
    this.scope = boundsOf(scope);
  }

  /**
   * Returns a `ChainRows` of a backup whose scope includes `keys`, and creates one if the cache has
   * none. The caller must decrement `users` when it is done.
   */
  async hold(chain: Chain, keys: RangeBounds = this.scope): Promise<OpenRows> {
    const held = this.#open.find(
      (each) => each.chain === chain && !each.hasFailed && contains(each.rows.scope, keys),
    ) ?? {
      chain,
      rows: new ChainRows(
        chain,
        contains(this.scope, keys) ? this.scope : EVERY_KEY,
        this.access,
        this.readAhead,
      ),
      users: 0,
      hasFailed: false,
    };
    // If a `ChainRows` with a narrower scope has already fetched this full backup, the new one
    // takes the unpacked file over.
    if (!this.#open.includes(held)) {
      for (const other of this.#open)
        if (other.chain === chain) other.rows.handOverBackup(held.rows);
    }
    held.users++;
    const all = [held, ...this.#open.filter((each) => each !== held)];
    const idle = all.slice(KEPT_CHAINS).filter(({ users }) => users === 0);
    this.#open = all.filter((each) => !idle.includes(each));
    for (const { rows } of idle) await rows.close();
    return held;
  }

  /**
   * Looks up the value that a key has in a chain's full backup, without fetching that backup. This
   * works if an earlier chain has already fetched its own full backup, and its stored changes reach
   * the revision of the later one. With daily backups, a question about the last 24 hours touches
   * two chains, and then fetches only one full backup. Returns undefined if there is no such chain.
   */
  async findInEarlierRows(
    { manifest: { revision } }: Chain,
    key: KeyText,
  ): Promise<{ readonly keyValue: KeyValue | undefined } | undefined> {
    const earlier = this.#open.find(
      ({ chain, rows, hasFailed }) =>
        chain.manifest.revision < revision &&
        revision <= chain.end.revision &&
        !hasFailed &&
        rows.hasBackup &&
        isWithin(key, rows.scope) &&
        // If the earlier chain has no indexes, searching all its stored changes could cost more
        // than fetching another full backup.
        rows.blocks.some(({ index }) => index),
    );
    if (earlier === undefined) return undefined;
    earlier.users++;
    try {
      return { keyValue: await earlier.rows.keyAt(key, revision) };
    } catch {
      // The error is not lost: the caller now reads its own full backup, which has the answer too,
      // and any read that really needs the earlier chain will meet the error again and report it.
      earlier.hasFailed = true;
      return undefined;
    } finally {
      earlier.users--;
    }
  }

  async close(): Promise<void> {
    for (const { rows } of this.#open.splice(0)) await rows.close();
    await this.readAhead.close();
  }
}

function contains(outer: RangeBounds, { start, end }: RangeBounds): boolean {
  return (
    outer.start <= start && (outer.end === undefined || (end ?? `${outer.end}\0`) <= outer.end)
  );
}

/** A full backup with its stored changes. The caller asks only for revisions that it has. */
export class ChainSource implements KeySource {
  readonly kind = 'database';
  readonly name: string;
  chain: Chain;
  readonly #cache: RowCache;
  /** For each lease of a key that {@link page} has returned: the revision of that key. */
  readonly #leased = new Map<bigint, number>();

  constructor(chain: Chain, cache: RowCache) {
    this.name = cache.access.store.locate(chain.manifest.file.name);
    this.chain = chain;
    this.#cache = cache;
  }

  /** Forgets the files of changes after a revision, because one of them cannot be read. */
  readonly cutAt = (revision: number): void => {
    const { manifest, segments } = this.chain;
    this.chain = chainOf(
      manifest,
      segments.filter(({ firstRevision }) => firstRevision <= revision),
    );
  };

  async revisions(): Promise<SourceRevisions> {
    const { manifest, end } = this.chain;
    return { current: end.revision, compacted: Math.max(0, manifest.compactRevision) };
  }

  async identity(): Promise<SourceIdentity> {
    const { clusterId, memberId } = this.chain.manifest;
    return {
      clusterId: BigInt(`0x${clusterId}`),
      members: [BigInt(`0x${memberId}`)],
      position: logPositionOf(this.chain.manifest),
    };
  }

  page(request: PageRequest): Promise<KeyPage> {
    const { range, limit, keysOnly, revision = this.chain.end.revision } = request;
    const keys = boundsOf(range);
    const shown = (keyValue: KeyValue): KeyValue => {
      if (keysOnly) return { ...keyValue, key: Buffer.from(keyValue.key), value: EMPTY_BYTES };
      if (keyValue.lease !== 0n) this.#leased.set(keyValue.lease, keyValue.modRevision);
      return keyValue;
    };
    return this.#using(keys, async (rows) => {
      if (isOneKey(keys)) {
        const found = await rows.keyAt(keys.start, revision, (key) =>
          this.#cache.findInEarlierRows(this.chain, key),
        );
        return { revision, keyValues: found ? [shown(found)] : [], rest: undefined };
      }
      await rows.loadUpTo(revision, keys);
      const { file } = rows;
      const keyValues: KeyValue[] = [];
      for (const key of file.keysFrom(keys.start)) {
        if (!isWithin(key, keys)) break;
        const { last } = file.around(key, revision);
        if (last === undefined || file.isDeletion(last)) continue;
        if (keyValues.length === limit)
          return { revision, keyValues, rest: { ...range, key: keyBytes(key) } };
        keyValues.push(shown((await file.read(last)).keyValue));
      }
      return { revision, keyValues, rest: undefined };
    });
  }

  async count(range: SourceRange, revision?: number): Promise<number> {
    let count = 0;
    for await (const { keyValues } of keyPages(this, { range, revision, keysOnly: true }))
      count += keyValues.length;
    return count;
  }

  async *summaries(range: SourceRange, revision?: number): AsyncGenerator<LiveEntry> {
    for await (const keyValue of eachKey(this, { range, revision }))
      yield summaryOf(keyValue, hashOf(keyValue.value));
  }

  fetch(entries: readonly LiveEntry[], revision: number): Promise<KeyValue[]> {
    return fetchByKey(this, entries, revision);
  }

  async *changes(request: ChangesRequest): AsyncGenerator<SourceChange[]> {
    const { current, compacted } = await this.revisions();
    const span = { from: Math.max(request.from ?? 0, compacted + 1), to: request.to ?? current };
    const keys = boundsOf(request.range);
    const held = await this.#cache.hold(this.chain, keys);
    try {
      const blocks = blocksIn(held.rows, span);
      if (blocks.some(({ index }) => index)) this.#cache.readAhead.noteRead(this.chain);
      const wanted = { ...keys, keyFilter: request.keyFilter };
      const isWanted = keyTest(wanted);
      for await (const [block, changes] of held.rows.changesOf(blocks, wanted)) {
        yield* changesIn(held.rows, block, changes, isWanted, span);
        request.onStoredBytes?.(storedBytes(block.segments, span));
      }
    } catch (error) {
      held.hasFailed = true;
      throw await withMissingKeyHint(error, this.chain, this.#cache.chains, this.#cache.access);
    } finally {
      held.users--;
    }
  }

  /** Returns when some of the stored changes were received. */
  receipts(span: RevisionSpan): Promise<TimeSpan[]> {
    return this.#using(undefined, async (rows) => {
      const blocks = blocksIn(rows, span).filter(({ segments }) => segments.length > 0);
      const spans: TimeSpan[][] = [];
      for (const block of blocks) spans.push(await rows.timesOf(block));
      return spans.flat();
    });
  }

  /** Returns the readable indexes of the files that lie wholly within a span. */
  indexes(span: RevisionSpan): Promise<(RevisionSpan & { readonly index: SegmentIndex })[]> {
    return this.#using(undefined, async (rows) => {
      // A file whose first revisions are also in the previous file is left out, because its index
      // would count those changes a second time.
      const within = rows.blocks.filter(
        ({ from, to, segments }) =>
          span.from <= from && to <= span.to && segments[0]?.firstRevision === from,
      );
      if (within.length > 0) this.#cache.readAhead.noteRead(this.chain);
      await rows.readIndexes(within);
      return within.flatMap(({ from, to, index }) =>
        index?.content ? { from, to, index: index.content } : [],
      );
    });
  }

  leaseTimes(): Promise<TimeEvidence> {
    return this.#using(undefined, (rows) => rows.leaseTimes());
  }

  /**
   * Returns the TTL of a lease, but only if {@link page} has returned a key with that lease. A
   * lease is stored in the same file as the change that uses it, so the key tells which file to
   * read.
   */
  async leaseSeconds(id: bigint): Promise<number | undefined> {
    const revision = this.#leased.get(id);
    return revision === undefined
      ? undefined
      : this.#using(undefined, (rows) => rows.leaseSeconds(id, revision));
  }

  liftScope(): void {
    this.#cache.scope = EVERY_KEY;
  }

  /** Yields nothing: the backups of a store are dated together, in `stored-extents.ts`. */
  async *times(): AsyncGenerator<TimeEvidence> {}

  /** Returns none. A damaged backup is not read in part: it fails its hash, and the read throws. */
  shortfalls(): Shortfall[] {
    return [];
  }

  async checked(): Promise<void> {}

  /** Does nothing: the rows belong to the cache. */
  async close(): Promise<void> {}

  async #using<T>(
    keys: RangeBounds | undefined,
    work: (rows: ChainRows) => Promise<T>,
  ): Promise<T> {
    const held = await this.#cache.hold(this.chain, keys);
    try {
      return await work(held.rows);
    } catch (error) {
      held.hasFailed = true;
      throw await withMissingKeyHint(error, this.chain, this.#cache.chains, this.#cache.access);
    } finally {
      held.users--;
    }
  }
}

/** Returns the size of the files that have changes of some revisions. */
export function storedBytes(segments: readonly Segment[], { from, to }: RevisionSpan): number {
  const within = segments.filter((each) => each.end.revision >= from && each.firstRevision <= to);
  return within.reduce((sum, { bytes }) => sum + bytes, 0);
}

/**
 * Returns a test for the wanted keys. It asks the filter once for a key, which may have many
 * changes.
 */
function keyTest(wanted: WantedKeys): (key: KeyText) => boolean {
  const { keyFilter } = wanted;
  const answers = new Map<KeyText, boolean>();
  return (key) => {
    if (!isWithin(key, wanted)) return false;
    if (keyFilter === undefined) return true;
    if (answers.size === MAX_FILTERED_KEYS) answers.clear();
    const answer = answers.get(key) ?? keyFilter(keyBytes(key));
    answers.set(key, answer);
    return answer;
  };
}

function blocksIn({ blocks }: ChainRows, { from, to }: RevisionSpan): Block[] {
  return blocks.filter((block) => Math.max(from, block.from) <= Math.min(to, block.to));
}

/** Yields the loaded changes of a block that are of wanted keys and lie in a span of revisions. */
async function* changesIn(
  rows: ChainRows,
  block: Block,
  changes: Changes,
  isWanted: (key: KeyText) => boolean,
  { from, to }: RevisionSpan,
): AsyncGenerator<SourceChange[]> {
  const { file } = rows;
  const timeOf = await clockOf(rows, block, changes);
  let [batch, bytes] = [[] as SourceChange[], 0];
  for (const [start, end] of changes.runs) {
    for (let row = start; row < end; row++) {
      const revision = file.revisionOf(row);
      if (revision < from || revision > to || !isWanted(file.keyOf(row))) continue;
      const { isDelete, keyValue } = await file.read(row);
      batch.push({ isDelete, keyValue, time: timeOf(revision) });
      bytes += keyValue.value.length;
      if (batch.length < BATCH.changes && bytes < BATCH.bytes) continue;
      yield batch;
      [batch, bytes] = [[], 0];
    }
  }
  yield batch;
}

/**
 * Returns a function that gives the time of each revision of a block. That function must be called
 * with ascending revisions. Stored changes have their times with them. The revisions inside a full
 * backup have none, so their times are estimated from the renewals of Kubernetes' Leases.
 */
async function clockOf(
  rows: ChainRows,
  block: Block,
  { receipts }: Changes,
): Promise<(revision: number) => TimeBounds | undefined> {
  if (block.segments.length === 0) {
    const chronology = new Chronology([await rows.leaseTimes()], block.to);
    return (revision) => chronology.boundsOf(revision);
  }
  let at = 0;
  return (revision) => {
    while ((receipts[at] ?? revision) < revision) at += 3;
    return { notBefore: receipts[at + 1], notAfter: receipts[at + 2] };
  };
}

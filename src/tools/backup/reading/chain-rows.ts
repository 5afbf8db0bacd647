import { EMPTY_BYTES, type KeyText, keyText } from '../../../base/bytes.js';
import { mapInParallel } from '../../../base/chunks.js';
import type { FileHandle } from '../../../base/platform/files/fs.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';
import { Lease } from '../../../protocol/proto/gen/leasepb/lease.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { keyOf, PlainKeyValue, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { elementsOf, type LeafPlaces } from '../../../storage/bbolt/leaf.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { BackupDamage } from '../../archives/damage.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { LeaseClocks } from '../../decoding/lease-clocks.js';
import type { RevisionSpan } from '../../files/keys/changes.js';
import type { Chain } from '../segments/chain.js';
import { Continuation, SegmentDamage } from '../segments/continuation.js';
import type { Segment } from '../segments/segment.js';
import {
  type SegmentContent,
  type SegmentRecord,
  type TimeRecord,
  visitKeyRows,
  visitTimes,
} from '../segments/segment-content.js';
import { indexFile } from '../segments/segment-index.js';
import { SegmentReader } from '../segments/segment-store.js';
import type { BackupAccess, BackupFile } from './backup-file.js';
import { BlockIndex, type WantedKeys } from './block-index.js';
import { KeySearch } from './key-search.js';
import type { ReadAhead } from './read-ahead.js';
import { RowFile } from './row-file.js';

/*
 * Fetches as little as possible of one full backup and its stored changes to answer a read.
 *
 * The files are grouped into *blocks*, each of which is fetched as a whole or not at all. The rows
 * that are read go into a `RowFile`. There are four ways to read a block, from the cheapest to the
 * most expensive:
 * - Its *extract* is loaded, if the index says that the extract has all changes of the wanted keys.
 * - It is *searched*: only the last row of each key in a given set is kept. That finds the values
 *   that later changes have replaced.
 * - It is *skimmed*: only the last row of every key is kept, which is enough to list the keys at a
 *   revision after the block.
 * - It is *loaded*: all rows are kept, with their times.
 *
 * Each of these runs at most once for a block. The promise is kept in the block, so that concurrent
 * reads share it.
 */

/**
 * Consecutive files without an index are grouped into one block, until the block has this many
 * files or more than this many revisions.
 */
const BLOCK = { files: 32, revisions: 2000 };
/** After a key was not found in this many blocks, the search starts to fetch further ones ahead. */
const NEAR_BLOCKS = 2;
/** Indexes and extracts are small, so those of this many blocks are fetched at the same time. */
const AHEAD_INDEXES = 32;
/** For more keys than this, a search is no faster than keeping all rows. */
const MAX_SEARCHED_KEYS = 50_000;

export interface StoreAccess extends BackupAccess {
  /** The names of the indexes that the store has. Default: none is used. */
  readonly indexFiles?: ReadonlySet<string> | undefined;
  readonly decoding?: DecodeOptions | undefined;
}

/** The rows that have been loaded from one block, or from its extract. */
export interface Changes {
  /**
   * The numbers of these rows in the `RowFile`, as ranges whose end is excluded, in revision order.
   * There may be several ranges, because blocks that load at the same time add their rows in turn.
   */
  readonly runs: [start: number, end: number][];
  /**
   * When the backup follower received the changes, as a flat list of triples. Consecutive revisions
   * with the same time share one triple: their last revision, and the lower and the upper bound of
   * their time.
   */
  readonly receipts: number[];
  loading?: Promise<void>;
  isLoaded?: boolean;
}

/**
 * What is fetched as a whole: the full backup, one file of changes with an index, or several small
 * files without.
 */
export interface Block extends RevisionSpan, Changes {
  /** Empty for the full backup. */
  readonly segments: readonly Segment[];
  /** The file of changes before this block, which its first file must continue. */
  readonly previous?: Segment | undefined;
  readonly index?: BlockIndex | undefined;
  /** The changes of the keys that the index marks as extracted. */
  readonly extract: Changes;
  /** The read of only the times of the block's changes. It gives {@link Changes.receipts}. */
  timing?: Promise<number[] | undefined>;
  searching?: Promise<void>;
  /**
   * Whether the block has been searched, so that its last row of each key of the search is known.
   */
  isSearched?: boolean;
  skimming?: Promise<void>;
  /** Whether the block has been skimmed, so that its last row of every key is known. */
  isSkimmed?: boolean;
}

/**
 * Looks up the value that a key has in a full backup by other means, so that the backup need not be
 * fetched. Returns undefined if that is not possible, and `{ keyValue: undefined }` if the key did
 * not exist at the backup's revision.
 */
type BackupLookup = (
  key: KeyText,
) => Promise<{ readonly keyValue: KeyValue | undefined } | undefined>;

/** The rows of a full backup and of its stored changes. Each block is read when it is needed. */
export class ChainRows {
  readonly scope: RangeBounds;
  readonly file: RowFile;
  /** Loaded rows refer to their values in it, so it stays open. */
  readonly backup: BackupFile;
  /** In order. The first is the full backup. */
  readonly blocks: readonly [Block, ...Block[]];
  /** The granted seconds of the leases in the blocks that were read. */
  readonly #leases = new Map<bigint, number>();
  readonly #access: StoreAccess;
  readonly #reader: SegmentReader;
  readonly #clocks: LeaseClocks;
  readonly #closing = new AbortController();
  /**
   * The keys that a search looks for. `history` asks for the previous value of one changed key
   * after another. So the first search looks not only for its own key, but for all keys that have
   * been read so far, and one pass over a block serves them all.
   */
  #search: KeySearch | undefined;

  constructor(
    chain: Chain,
    scope: RangeBounds,
    access: StoreAccess,
    readAhead: ReadAhead,
    backup: BackupFile,
  ) {
    this.scope = scope;
    this.file = new RowFile(access.temporaryDirectory);
    this.backup = backup;
    backup.join(this.#closing.signal);
    this.#access = access;
    this.#reader = new SegmentReader(access.store, chain.manifest, access.keys, readAhead.fetch);
    this.blocks = blocksOf(chain, (segment, previous) =>
      access.indexFiles?.has(indexFile(segment))
        ? new BlockIndex(this.#reader, segment, previous)
        : undefined,
    );
    this.#clocks = new LeaseClocks(access.decoding);
  }

  /**
   * Loads all rows of a block, once. A caller that only reads ahead need not await the result,
   * because a later call returns the same promise.
   */
  load(block: Block): Promise<void> {
    if (block.loading !== undefined) return block.loading;
    const reading = block === this.blocks[0] ? this.#readBackup(block) : this.#readChanges(block);
    block.loading = reading.then(() => {
      block.isLoaded = true;
    });
    block.loading.catch(() => {});
    return block.loading;
  }

  /**
   * Yields some blocks in order, each with loaded rows that include all its changes of the wanted
   * keys. These rows are none at all, the rows of the block's extract, or all rows of the block,
   * whichever is cheapest. The next block is fetched while the caller works on the current one.
   */
  async *changesOf(blocks: readonly Block[], wanted: WantedKeys): AsyncGenerator<[Block, Changes]> {
    const choose = this.#partsAhead(blocks, () => wanted);
    for (const [at, block] of blocks.entries()) {
      const changes = await choose(at);
      if (changes === block) void this.load(block);
      const next = blocks[at + 1];
      if (next !== undefined && (await choose(at + 1)) === next) void this.load(next);
      if (changes === block) await this.load(block);
      yield [block, changes];
    }
  }

  async readIndexes(blocks: readonly Block[]): Promise<void> {
    await mapInParallel(blocks, AHEAD_INDEXES, async ({ index }) => index?.read());
  }

  /** Reads all rows that are needed to list a range of keys as it was at a revision. */
  async loadUpTo(revision: number, keys: RangeBounds): Promise<void> {
    const [backup, ...later] = this.blocks;
    const unpacking = this.load(backup);
    const unread = later.filter((block) => mayHaveUnreadRow(block, revision));
    await this.readIndexes(unread);
    // Only the last row of a key counts, so a block is not fetched for a key that changes again in
    // a later one. `lastEnds` has, for each key, the last revision of the last block that changes
    // it.
    const lastEnds = new Map<KeyText, number>();
    for (const { index, to } of unread.length > 0 ? later : []) {
      for (const { key } of index && to <= revision ? index.entriesIn(keys) : [])
        lastEnds.set(key, to);
    }
    const choose = this.#partsAhead(unread, ({ to }) => ({
      ...keys,
      keyFilter: (key) => (lastEnds.get(keyText(key)) ?? 0) <= to,
    }));
    for (const [at, block] of unread.entries()) {
      if ((await choose(at)) !== block) continue;
      await (block.loading ?? (block.to <= revision ? this.#skim(block) : this.load(block)));
    }
    await unpacking;
  }

  /**
   * Returns a key as it was at a revision. It reads one block after another, going backwards from
   * that revision, until no unread block can have a newer row of the key.
   * @param others keys that will be asked for next
   * @param findElsewhere is tried before the full backup is fetched, and may save that
   */
  async keyAt(
    key: KeyText,
    revision: number,
    others: readonly KeyText[] = [],
    findElsewhere?: BackupLookup,
  ): Promise<KeyValue | undefined> {
    const { file, blocks } = this;
    const mayHaveRow = (block: Block): boolean =>
      mayHaveUnreadRow(block, revision, this.#search?.has(key)) && !isSettledByIndex(block, key);
    for (let blocksRead = 0; ;) {
      const unread = blocks.findLast(mayHaveRow);
      const { last, next } = file.around(key, revision);
      const found = last === undefined ? undefined : file.read(last);
      const keyValue = found?.isDelete ? undefined : found?.keyValue;
      if (unread === undefined || (found?.keyValue.modRevision ?? 0) > unread.to) return keyValue;

      // A row of the key after the revision may save further reads. If the key was created in the
      // very next revision, it did not exist before. If that row is the next version after the one
      // found, no change lies between them. Otherwise its create revision tells how far back to
      // look.
      const later = next === undefined ? undefined : file.read(next).keyValue;
      if (later?.createRevision === revision + 1) return undefined;
      if (isNextVersion(keyValue, later)) return keyValue;
      const created = later && later.createRevision <= revision ? later.createRevision : 0;
      const origin = blocks.find(({ to }) => created <= to) ?? unread;
      // If the later row is version 2, the wanted row is version 1. That is the key's creation, so
      // the blocks in between are skipped.
      const isAtOrigin = created > 0 && later?.version === 2 && mayHaveRow(origin);
      const block = isAtOrigin ? origin : unread;

      const needsFetch = block === blocks[0] && !this.backup.isFetched && block.to <= revision;
      const elsewhere = needsFetch ? await findElsewhere?.(key) : undefined;
      if (elsewhere !== undefined) return elsewhere.keyValue;
      const consulting = this.#consultIndex(block, key);
      if (consulting !== undefined) {
        await consulting;
        continue;
      }
      if (unread.to <= revision && file.keys.length < MAX_SEARCHED_KEYS)
        this.#search ??= new KeySearch([key, ...others, ...file.keys]);
      if (blocksRead++ >= NEAR_BLOCKS && !isAtOrigin)
        this.#searchAhead(key, revision, unread, origin);
      await this.#readForKey(block, key, revision);
    }
  }

  /**
   * Reads a block to find a key. If the whole block lies at or before `revision`, only the key's
   * last row in it matters, and a search is enough. Otherwise all rows are loaded.
   */
  #readForKey(block: Block, key: KeyText, revision: number): Promise<void> {
    if (block.loading !== undefined) return block.loading;
    const search = this.#search;
    return search?.has(key) && block.to <= revision
      ? this.#searchIn(block, search)
      : this.load(block);
  }

  /**
   * Fetches ahead for a search that has already read several blocks in vain. Without indexes it is
   * not known which block has the key. So this starts to read the block before `current`, and also
   * the full backup if the key may be that old. It does nothing if the chain has indexes.
   * @param current the block that the search reads next
   * @param origin the oldest block that can have the key
   */
  #searchAhead(key: KeyText, revision: number, current: Block, origin: Block): void {
    const { blocks } = this;
    if (blocks.some(({ index }) => index)) return;
    if (origin === blocks[0]) void this.#readForKey(origin, key, revision);
    if (this.#search?.has(key))
      void this.#readForKey(blocks[blocks.indexOf(current) - 1] ?? current, key, revision);
  }

  /**
   * Returns the TTL with which a lease was granted.
   * @param revision a revision that has put a key with this lease. Its block also has the lease.
   */
  async leaseSeconds(id: bigint, revision: number): Promise<number | undefined> {
    await this.load(this.blocks.find(({ to }) => revision <= to) ?? this.blocks[0]);
    return this.#leases.get(id);
  }

  /** Returns when the changes of a block were received, in order. */
  async timesOf(block: Block): Promise<TimeSpan[]> {
    // If the file has an index, other reads will mostly use that and not need the file's rows. So
    // only its times are read, and the rows are not kept.
    if (block.index !== undefined && block.loading === undefined) {
      block.timing ??= this.#readTimes(block);
      const receipts = await block.timing;
      if (receipts !== undefined) return receivedSpans(block.from, receipts);
    }
    await this.load(block);
    return receivedSpans(block.from, block.receipts);
  }

  /** Returns undefined if the block's file is lost, and other files have supplied its changes. */
  async #readTimes(block: Block): Promise<number[] | undefined> {
    const receipts: number[] = [];
    for await (const [, { body }] of this.#contentsOf(block)) {
      if (body === undefined) return undefined;
      visitTimes(body, (revision, time) => {
        if (revision >= block.from) addReceipt(receipts, revision, time);
      });
    }
    return receipts;
  }

  /**
   * Returns times for the revisions in the full backup. A backup stores none, so they are estimated
   * from the renewal times in the values of Kubernetes' Leases.
   */
  async leaseTimes(): Promise<TimeEvidence> {
    await this.load(this.blocks[0]);
    return this.#clocks.evidence();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.allSettled(
      this.blocks.flatMap(({ loading, searching, skimming, timing, index, extract }) => [
        timing,
        loading,
        searching,
        skimming,
        index?.reading,
        extract.loading,
      ]),
    );
    await this.backup.leave(this.#closing.signal);
    await this.file.close();
  }

  /**
   * Returns a function that gives the {@link #smallestPart} of the block at a position. Each call
   * also starts the choice for the next blocks, so that their indexes and extracts are fetched at
   * the same time.
   */
  #partsAhead(
    blocks: readonly Block[],
    wantedIn: (block: Block) => WantedKeys,
  ): (at: number) => Promise<Changes> {
    const choices: Promise<Changes>[] = [];
    return (at) => {
      for (const block of blocks.slice(choices.length, at + AHEAD_INDEXES)) {
        const choice = this.#smallestPart(block, wantedIn(block));
        // This only prevents an unhandled rejection. The caller gets the error when it asks for
        // that block.
        choice.catch(() => {});
        choices.push(choice);
      }
      return choices[at] as Promise<Changes>;
    };
  }

  /**
   * Chooses the least that must be read of a block to have all changes of the wanted keys. Returns
   * empty changes if the keys do not change there, or the extract, which this method loads.
   * Otherwise it returns the block itself, which the caller must load.
   */
  async #smallestPart(block: Block, wanted: WantedKeys): Promise<Changes> {
    const { index, extract } = block;
    if (index === undefined || block.loading !== undefined) return block;
    await index.read();
    const needed = index.neededFor(wanted);
    if (needed === 'nothing') return noChanges();
    if (needed === 'extract') await this.#loadExtract(block);
    return needed === 'extract' && extract.isLoaded ? extract : block;
  }

  /** Reads the index or the extract of a block for a key. Returns undefined if neither can help. */
  #consultIndex(block: Block, key: KeyText): Promise<void> | undefined {
    const { index } = block;
    if (index === undefined || block.loading !== undefined) return undefined;
    if (index.isRead) {
      const needed = index.neededForKey(key);
      if (needed === 'segment') return undefined;
      return needed === 'extract' ? this.#loadExtract(block) : Promise.resolve();
    }
    // The search goes backwards, so the indexes before this one are fetched along with it.
    const at = this.blocks.indexOf(block);
    for (const earlier of this.blocks.slice(Math.max(0, at - AHEAD_INDEXES), at))
      void earlier.index?.read();
    return index.read();
  }

  /**
   * Loads the extract of a block. If the extract is lost, this succeeds without setting `isLoaded`.
   */
  #loadExtract(block: Block): Promise<void> {
    const { index, extract, segments, from, to } = block;
    const read = async (): Promise<void> => {
      this.#closing.signal.throwIfAborted();
      const content = await index?.extract();
      if (content === undefined) return;
      const records = new Continuation(from - 1, to).take(segments[0] as Segment, content);
      await this.#addRecords(extract, records);
      extract.isLoaded = true;
    };
    extract.loading ??= read();
    return extract.loading;
  }

  /** Like {@link load}, but keeps only the last rows of some keys. */
  #searchIn(block: Block, search: KeySearch): Promise<void> {
    if (block.searching !== undefined) return block.searching;
    const reading =
      block === this.blocks[0] ? this.#searchBackup(search) : this.#searchChanges(block, search);
    block.searching = reading.then(() => {
      block.isSearched = true;
    });
    block.searching.catch(() => {});
    return block.searching;
  }

  /** Like {@link load} for stored changes, but keeps only the last row of each key. */
  #skim(block: Block): Promise<void> {
    block.skimming ??= this.#searchChanges(block, new KeySearch()).then(() => {
      block.isSkimmed = true;
    });
    return block.skimming;
  }

  async #searchBackup(search: KeySearch): Promise<void> {
    await this.backup.open();
    // More rows may have been read while the backup was being fetched. The previous values of their
    // keys will be asked for next, so these keys join the search. That is not possible if another
    // block has already been searched without them, because its rows of these keys would be missed.
    const isFirstSearch = this.blocks.slice(1).every(({ searching }) => searching === undefined);
    if (isFirstSearch && this.file.keys.length < MAX_SEARCHED_KEYS) search.add(this.file.keys);
    await this.#eachLeaf('key', ({ bytes, count, places }) => {
      for (let at = 0; at < 2 * count; at += 2)
        search.see(bytes, places[at] as number, places[at + 1] as number, places[at + 2] as number);
      search.keep(this.file, this.scope);
      return this.#endBatch();
    });
  }

  async #eachLeaf(name: string, take: (leaf: LeafPlaces) => unknown): Promise<void> {
    const { database } = await this.backup.open();
    const bucket = await database.bucket(name);
    if (bucket !== undefined) await database.eachLeaf(bucket, undefined, take);
  }

  /**
   * Yields the files of a block, and checks that each continues the one before. The name of an
   * unencrypted file has the hash of its last revision, so the file before the block need not be
   * fetched for that check.
   */
  async *#contentsOf({ segments, previous }: Block): AsyncGenerator<[Segment, SegmentContent]> {
    let end = previous?.end;
    for await (const [segment, content] of this.#reader.readAll(segments)) {
      const hash = end?.revision === segment.firstRevision - 1 ? end.hash : undefined;
      if (hash !== undefined && hash !== (content.header.previousHash ?? hash)) {
        const reason = 'it does not continue the changes before it';
        throw new SegmentDamage(segment, new BackupDamage(reason));
      }
      end = segment.end;
      yield [segment, content];
    }
  }

  async #searchChanges(block: Block, search: KeySearch): Promise<void> {
    for await (const [, content] of this.#contentsOf(block)) {
      visitKeyRows(content, (bytes, keyAt, valueAt, end) => search.see(bytes, keyAt, valueAt, end));
      search.keep(this.file, this.scope);
      await this.#endBatch();
    }
  }

  async #readBackup(block: Block): Promise<void> {
    await block.searching;
    const { file } = await this.backup.open();
    await this.#eachLeaf('key', (leaf) => {
      const start = this.file.count;
      this.#addLeaf(leaf, file);
      return this.#endRun(block, start);
    });
    await this.#eachLeaf('lease', (leaf) => {
      for (const { value } of elementsOf(leaf)) this.#addLease(value);
    });
  }

  /** Adds the rows of a page of the full backup, and notes the times in its Kubernetes Leases. */
  #addLeaf({ bytes, site, count, places }: LeafPlaces, backup: FileHandle): void {
    for (let at = 0; at < 2 * count; at += 2) {
      const keyAt = places[at] as number;
      const valueAt = places[at + 1] as number;
      const end = places[at + 2] as number;
      const key = keyIn(bytes, valueAt, end);
      const revision = mainRevisionOf(bytes, keyAt);
      const isDelete = isTombstoneKey(bytes, keyAt, valueAt);
      const size = isDelete ? 0 : end - valueAt;
      if (isWithin(key, this.scope))
        this.file.addInBackup(key, revision, backup, site.offset + valueAt, size);
      if (!key.includes('leases/')) continue;
      const value = bytes.subarray(valueAt, end);
      this.#clocks.see(keyOf(value), isDelete ? undefined : valueBytesOf(value), revision);
    }
  }

  async #readChanges(block: Block): Promise<void> {
    const continuation = new Continuation(block.from - 1, block.to);
    for await (const [segment, content] of this.#contentsOf(block))
      await this.#addRecords(block, continuation.take(segment, content));
  }

  #addRecords(changes: Changes, records: readonly SegmentRecord[]): Promise<void> | undefined {
    const start = this.file.count;
    let time: TimeRecord | undefined;
    for (const record of records) {
      if (record.kind === 'time') time = record;
      else if (record.kind === 'lease') this.#addLease(record.row[1]);
      else {
        const revision = mainRevisionOf(record.row[0]);
        this.#add(record.row);
        if (time !== undefined) addReceipt(changes.receipts, revision, time);
      }
    }
    return this.#endRun(changes, start);
  }

  /** Adds a row to the file if its key is within the scope. */
  #add([rowKey, value]: Row): void {
    const key = keyIn(value, 0, value.length);
    if (isWithin(key, this.scope))
      this.file.add(key, mainRevisionOf(rowKey), isTombstoneKey(rowKey) ? EMPTY_BYTES : value);
  }

  #addLease(value: Buffer): void {
    const { ID, TTL } = Lease.decode(value);
    this.#leases.set(ID, TTL);
  }

  /**
   * Adds the rows of the `RowFile` from the number `start` on to the `runs` of a block or an
   * extract. Then calls {@link #endBatch}.
   */
  #endRun({ runs }: Changes, start: number): Promise<void> | undefined {
    const last = runs.at(-1);
    if (last?.[1] === start) last[1] = this.file.count;
    else runs.push([start, this.file.count]);
    return this.#endBatch();
  }

  /**
   * Writes the new rows to disk if enough have gathered, and stops here if the read was aborted. It
   * is called for every page of a backup, so it returns a promise only if it has work to do.
   */
  #endBatch(): Promise<void> | undefined {
    this.#closing.signal.throwIfAborted();
    this.#access.signal?.throwIfAborted();
    return this.file.hasFullPages ? this.file.flush() : undefined;
  }
}

const plain = new PlainKeyValue();

/** Returns the key of the encoded KeyValue in `bytes[start, end)`. */
function keyIn(bytes: Buffer, start: number, end: number): KeyText {
  return plain.read(bytes, start, end)
    ? bytes.toString('latin1', plain.keyStart, plain.keyEnd)
    : keyOf(bytes.subarray(start, end)).toString('latin1');
}

/**
 * Whether a block must still be read to know a key's value at a revision. It need not if it begins
 * after the revision, or is loaded. Nor need it if it ends by that revision and the key's last row
 * in it is known from a skim or a search.
 * @param isKeySearched whether the key is among those that a search looks for
 */
function mayHaveUnreadRow(block: Block, revision: number, isKeySearched = false): boolean {
  const hasLastRow = block.isSkimmed || (isKeySearched && block.isSearched);
  return block.from <= revision && !block.isLoaded && !(hasLastRow && block.to <= revision);
}

/** Whether two versions of a key follow each other, so that no change lies between them. */
function isNextVersion(earlier: KeyValue | undefined, later: KeyValue | undefined): boolean {
  if (earlier === undefined || later === undefined) return false;
  return later.createRevision === earlier.createRevision && later.version === earlier.version + 1;
}

/** Whether a block's index shows that all its rows of a key, if there are any, have been read. */
function isSettledByIndex({ index, extract }: Block, key: KeyText): boolean {
  const needed = index?.neededForKey(key);
  return needed === 'nothing' || (needed === 'extract' && extract.isLoaded === true);
}

function noChanges(): Changes {
  return { runs: [], receipts: [] };
}

function addReceipt(receipts: number[], revision: number, time: TimeRecord): void {
  // The record has the time at which the change was received. A running backup follower receives a
  // change within a second after it was made, which gives the lower bound. If none was running when
  // the change was made, `sinceMillis` is earlier than that, and is the bound.
  const notBefore = Math.min(time.sinceMillis, time.millis - EXACT_MILLIS);
  if (receipts.at(-3) === revision) return;
  if (receipts.at(-2) === notBefore && receipts.at(-1) === time.millis) receipts.length -= 3;
  receipts.push(revision, notBefore, time.millis);
}

/** Returns when the changes of a block were received, in order. */
function receivedSpans(from: number, receipts: readonly number[]): TimeSpan[] {
  const spans: TimeSpan[] = [];
  for (let at = 0; at < receipts.length; at += 3) {
    const [last = 0, notBefore = 0, notAfter = 0] = receipts.slice(at, at + 3);
    spans.push({ first: (spans.at(-1)?.last ?? from - 1) + 1, last, notBefore, notAfter });
  }
  return spans;
}

/** Groups the files of a chain into blocks. A file with an index is a block of its own. */
function blocksOf(
  { manifest, segments }: Chain,
  indexOf: (segment: Segment, previous: Segment | undefined) => BlockIndex | undefined,
): [Block, ...Block[]] {
  const unread = () => ({ ...noChanges(), extract: noChanges() });
  const blocks: [Block, ...Block[]] = [
    { from: 0, to: manifest.revision, segments: [], ...unread() },
  ];
  let waiting: Segment[] = [];
  const endBlock = (index?: BlockIndex): void => {
    const [before, to] = [blocks.at(-1) as Block, waiting.at(-1)?.end.revision];
    if (to === undefined) return;
    const previous = before.segments.at(-1);
    blocks.push({ from: before.to + 1, to, segments: waiting, previous, index, ...unread() });
    waiting = [];
  };
  let previous: Segment | undefined;
  for (const segment of segments) {
    // A file without changes is skipped. It has nothing to read, and the backup follower may have
    // replaced it already.
    if (segment.end.revision <= (previous?.end.revision ?? manifest.revision)) continue;
    const index = indexOf(segment, previous);
    if (index !== undefined) endBlock();
    waiting.push(segment);
    const revisions = segment.end.revision - (blocks.at(-1) as Block).to;
    const isFull = waiting.length === BLOCK.files || revisions > BLOCK.revisions;
    if (index !== undefined || isFull) endBlock(index);
    previous = segment;
  }
  endBlock();
  return blocks;
}

import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText, keyText } from '../../../base/bytes.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';
import { Lease } from '../../../protocol/proto/gen/leasepb/lease.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { keyOf, PlainKeyValue, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { elementsOf, type LeafPlaces } from '../../../storage/bbolt/leaf.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { mapInParallel } from '../../backup/chunks.js';
import { BackupDamage } from '../../backup/damage.js';
import { type UnpackSettings, unpackPlan } from '../../backup/restore/recovered-snapshot.js';
import type { Chain } from '../../backup/segments/chain.js';
import { Continuation, SegmentDamage } from '../../backup/segments/continuation.js';
import { planWith } from '../../backup/segments/recovery-plan.js';
import type { Segment } from '../../backup/segments/segment.js';
import {
  type SegmentContent,
  type SegmentRecord,
  type TimeRecord,
  visitKeyRows,
} from '../../backup/segments/segment-content.js';
import { indexFile } from '../../backup/segments/segment-index.js';
import { SegmentReader } from '../../backup/segments/segment-store.js';
import type { BackupStore } from '../../backup/store.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { LeaseClocks } from '../../decoding/lease-clocks.js';
import type { RevisionSpan } from '../source.js';
import { BlockIndex, type WantedKeys } from './block-index.js';
import { KeySearch } from './key-search.js';
import type { ReadAhead } from './read-ahead.js';
import { RowFile } from './row-file.js';

/** A block ends with the file that reaches one of these limits. */
const BLOCK = { files: 32, revisions: 2000 };
/** A key that is in none of this many blocks is also looked for in the full backup. */
const NEAR_BLOCKS = 2;
/** Indexes and extracts are small, so those of this many blocks are fetched at the same time. */
const AHEAD_INDEXES = 32;
/** For more keys than this, a search is no faster than keeping all rows. */
const MAX_SEARCHED_KEYS = 50_000;

export interface StoreAccess extends UnpackSettings {
  readonly store: BackupStore;
  /** The names of the indexes that the store has. Default: none is used. */
  readonly indexFiles?: ReadonlySet<string> | undefined;
  readonly decoding?: DecodeOptions | undefined;
  /** Creates an empty, private directory, which the caller removes. */
  readonly temporaryDirectory: () => Promise<string>;
}

/** Changes that are added to the file of rows together. */
export interface Changes {
  /** Their rows, in order. Each run excludes its end. */
  readonly runs: [start: number, end: number][];
  /** For each receipt of stored changes: its last revision, and both bounds of its time. */
  readonly receipts: number[];
  loading?: Promise<void>;
  isLoaded?: boolean;
}

/** What is read at once: the full backup, a file of stored changes with an index, or some without. */
export interface Block extends RevisionSpan, Changes {
  /** Empty for the full backup. */
  readonly segments: readonly Segment[];
  /** The file before its first one. */
  readonly previous?: Segment | undefined;
  readonly index?: BlockIndex | undefined;
  /** The changes of the keys that the index marks as extracted. */
  readonly extract: Changes;
  searching?: Promise<void>;
  /** Whether its last row of each searched key is known. */
  isSearched?: boolean;
  skimming?: Promise<void>;
  /** Whether its last row of every key is known. */
  isSkimmed?: boolean;
}

/** The rows of a full backup and of its stored changes. Each block is read when it is needed. */
export class ChainRows {
  readonly scope: RangeBounds;
  readonly file: RowFile;
  /** In order. The first is the full backup. */
  readonly blocks: readonly [Block, ...Block[]];
  /** The granted seconds of the leases in the blocks that were read. */
  readonly #leases = new Map<bigint, number>();
  readonly #chain: Chain;
  readonly #access: StoreAccess;
  readonly #reader: SegmentReader;
  readonly #clocks: LeaseClocks;
  readonly #closing = new AbortController();
  /** For the keys that were known when the first earlier value was needed. They are asked for next. */
  #search: KeySearch | undefined;
  /** The full backup, until all its rows are read. */
  #database: Promise<BboltFile> | undefined;

  constructor(chain: Chain, scope: RangeBounds, access: StoreAccess, readAhead: ReadAhead) {
    this.scope = scope;
    this.file = new RowFile(access.temporaryDirectory);
    this.#chain = chain;
    this.#access = access;
    this.#reader = new SegmentReader(access.store, chain.manifest, access.keys, readAhead.fetch);
    this.blocks = blocksOf(chain, (segment, previous) =>
      access.indexFiles?.has(indexFile(segment))
        ? new BlockIndex(this.#reader, segment, previous)
        : undefined,
    );
    this.#clocks = new LeaseClocks(access.decoding);
  }

  /** The result need not be awaited: a later call returns it again. */
  load(block: Block): Promise<void> {
    if (block.loading !== undefined) return block.loading;
    const reading = block === this.blocks[0] ? this.#readBackup(block) : this.#readChanges(block);
    block.loading = reading.then(() => {
      block.isLoaded = true;
    });
    block.loading.catch(() => {});
    return block.loading;
  }

  /** Yields some blocks in order, each with loaded changes that include those of the wanted keys. */
  async *changesOf(blocks: readonly Block[], wanted: WantedKeys): AsyncGenerator<[Block, Changes]> {
    const choose = this.#chooser(blocks, () => wanted);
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

  /** Reads all that some keys depend on at a revision. */
  async loadUpTo(revision: number, keys: RangeBounds): Promise<void> {
    const [backup, ...later] = this.blocks;
    const unpacking = this.load(backup);
    const unread = later.filter((block) => lacks(block, revision));
    await this.readIndexes(unread);
    // Only the last row of a key counts, so a block is not read for a key that a later one has.
    const lastEnds = new Map<KeyText, number>();
    for (const { index, to } of unread.length > 0 ? later : []) {
      for (const { key } of index && to <= revision ? index.entriesIn(keys) : [])
        lastEnds.set(key, to);
    }
    const choose = this.#chooser(unread, ({ to }) => ({
      ...keys,
      keyFilter: (key) => (lastEnds.get(keyText(key)) ?? 0) <= to,
    }));
    for (const [at, block] of unread.entries()) {
      if ((await choose(at)) !== block) continue;
      await (block.loading ?? (block.to <= revision ? this.#skim(block) : this.load(block)));
    }
    await unpacking;
  }

  /** Returns a key as it was at a revision. Reads backwards until the answer is certain. */
  async keyAt(key: KeyText, revision: number): Promise<KeyValue | undefined> {
    const { file, blocks } = this;
    const mayHaveRow = (block: Block): boolean =>
      lacks(block, revision, this.#search?.has(key)) && !isSettledByIndex(block, key);
    for (let tries = 0; ; ) {
      const unread = blocks.findLast(mayHaveRow);
      const { last, next } = file.around(key, revision);
      const found = last === undefined ? undefined : await file.read(last);
      const keyValue = found?.isDelete ? undefined : found?.keyValue;
      if (unread === undefined || (found?.keyValue.modRevision ?? 0) > unread.to) return keyValue;
      // Versions that follow each other have no change between them.
      const later = next === undefined ? undefined : (await file.read(next)).keyValue;
      if (later?.createRevision === revision + 1) return undefined;
      const isSameLife = keyValue && later?.createRevision === keyValue.createRevision;
      if (isSameLife && later?.version === keyValue.version + 1) return keyValue;
      // The second version of a key tells where the first one is.
      const created = later && later.createRevision <= revision ? later.createRevision : 0;
      const origin = blocks.find(({ to }) => created <= to) ?? unread;
      const isAtOrigin = created > 0 && later?.version === 2 && mayHaveRow(origin);
      const block = isAtOrigin ? origin : unread;
      const consulting = this.#consultIndex(block, key);
      if (consulting !== undefined) {
        await consulting;
        continue;
      }
      if (unread.to <= revision && file.keys.length < MAX_SEARCHED_KEYS)
        this.#search ??= new KeySearch([key, ...file.keys]);
      const search = this.#search?.has(key) ? this.#search : undefined;
      const read = (each: Block): Promise<void> =>
        each.loading ??
        (search && each.to <= revision ? this.#searchIn(each, search) : this.load(each));
      // Without indexes nothing says where the key is, so a long search reads ahead.
      if (tries++ >= NEAR_BLOCKS && !isAtOrigin && blocks.every(({ index }) => !index)) {
        if (origin === blocks[0]) void read(origin);
        if (search) void read(blocks[blocks.indexOf(unread) - 1] ?? unread);
      }
      await read(block);
    }
  }

  /** Gives the unpacked full backup to other rows of the same chain, unless a read is using it. */
  handOverBackup(heir: ChainRows): void {
    const { isSearched, loading } = this.blocks[0];
    if (!isSearched || loading !== undefined || heir.#database !== undefined) return;
    [heir.#database, this.#database] = [this.#database, undefined];
  }

  /** Returns the granted seconds of the lease that a revision has used. */
  async leaseSeconds(id: bigint, revision: number): Promise<number | undefined> {
    await this.load(this.blocks.find(({ to }) => revision <= to) ?? this.blocks[0]);
    return this.#leases.get(id);
  }

  /** Returns what Kubernetes' Leases tell about the changes in the full backup. */
  async leaseTimes(): Promise<TimeEvidence> {
    await this.load(this.blocks[0]);
    return this.#clocks.evidence();
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.allSettled(
      this.blocks.flatMap(({ loading, searching, skimming, index, extract }) => [
        loading,
        searching,
        skimming,
        index?.reading,
        extract.loading,
      ]),
    );
    await this.#closeDatabase();
    await this.file.close();
  }

  /** Returns {@link #smallestPart} of a block by its position, and works on the next ones meanwhile. */
  #chooser(
    blocks: readonly Block[],
    wantedIn: (block: Block) => WantedKeys,
  ): (at: number) => Promise<Changes> {
    const choices: Promise<Changes>[] = [];
    return (at) => {
      for (const block of blocks.slice(choices.length, at + AHEAD_INDEXES)) {
        const choice = this.#smallestPart(block, wantedIn(block));
        // A failure is thrown when its turn comes.
        choice.catch(() => {});
        choices.push(choice);
      }
      return choices[at] as Promise<Changes>;
    };
  }

  /** Returns nothing or the loaded extract if that is enough, and else the block, which may be unread. */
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
    // The search goes backwards.
    const at = this.blocks.indexOf(block);
    for (const earlier of this.blocks.slice(Math.max(0, at - AHEAD_INDEXES), at))
      void earlier.index?.read();
    return index.read();
  }

  /** The extract stays unloaded if it is lost. */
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

  #searchBackup(search: KeySearch): Promise<void> {
    return this.#eachLeaf('key', ({ bytes, count, places }) => {
      for (let at = 0; at < 2 * count; at += 2) {
        const keyAt = places[at] as number;
        const valueAt = places[at + 1] as number;
        const isDelete = isTombstoneKey(bytes, keyAt, valueAt);
        search.see(
          bytes,
          valueAt,
          places[at + 2] as number,
          mainRevisionOf(bytes, keyAt),
          isDelete,
        );
      }
      search.keep(this.file, this.scope);
      return this.#endBatch();
    });
  }

  async #eachLeaf(name: string, take: (leaf: LeafPlaces) => unknown): Promise<void> {
    const database = await this.#openDatabase();
    const bucket = await database.bucket(name);
    if (bucket !== undefined) await database.eachLeaf(bucket, undefined, take);
  }

  /** The name of the file before tells what each must continue, so that one need not be read. */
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
      visitKeyRows(content, (bytes, keyAt, valueAt, end) => {
        search.see(
          bytes,
          valueAt,
          end,
          mainRevisionOf(bytes, keyAt),
          isTombstoneKey(bytes, keyAt, valueAt),
        );
      });
      search.keep(this.file, this.scope);
      await this.#endBatch();
    }
  }

  #openDatabase(): Promise<BboltFile> {
    const { store, temporaryDirectory } = this.#access;
    this.#database ??= temporaryDirectory().then(async (directory) => {
      const plan = planWith(this.#chain, this.blocks[0].to);
      try {
        const options = { ...this.#access, directory, signal: this.#closing.signal };
        return await BboltFile.open(nodeFs, await unpackPlan(store, plan, options));
      } finally {
        // An open file stays readable without its name.
        for (const name of await nodeFs.readDirectory(directory))
          await nodeFs.remove(join(directory, name));
      }
    });
    return this.#database;
  }

  async #closeDatabase(): Promise<void> {
    const opening = this.#database;
    this.#database = undefined;
    // Its readers have had the error.
    await (await opening?.catch(() => undefined))?.close();
  }

  async #readBackup(block: Block): Promise<void> {
    await block.searching;
    await this.#eachLeaf('key', (leaf) => {
      const start = this.file.count;
      for (const { key, value } of elementsOf(leaf)) {
        if (!this.#add([key, value]).includes('leases/')) continue;
        const object = isTombstoneKey(key) ? undefined : valueBytesOf(value);
        this.#clocks.see(keyOf(value), object, mainRevisionOf(key));
      }
      return this.#endRun(block, start);
    });
    await this.#eachLeaf('lease', (leaf) => {
      for (const { value } of elementsOf(leaf)) this.#addLease(value);
    });
    await this.#closeDatabase();
  }

  async #readChanges(block: Block): Promise<void> {
    const continuation = new Continuation(block.from - 1, block.to);
    for await (const [segment, content] of this.#contentsOf(block))
      await this.#addRecords(block, continuation.take(segment, content));
  }

  #addRecords(changes: Changes, records: readonly SegmentRecord[]): Promise<void> {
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

  /** Returns the key of the row. */
  #add([rowKey, value]: Row): KeyText {
    const key = plain.read(value, 0, value.length)
      ? value.toString('latin1', plain.keyStart, plain.keyEnd)
      : keyOf(value).toString('latin1');
    if (isWithin(key, this.scope))
      this.file.add(key, mainRevisionOf(rowKey), isTombstoneKey(rowKey) ? EMPTY_BYTES : value);
    return key;
  }

  #addLease(value: Buffer): void {
    const { ID, TTL } = Lease.decode(value);
    this.#leases.set(ID, TTL);
  }

  #endRun({ runs }: Changes, start: number): Promise<void> {
    const last = runs.at(-1);
    if (last?.[1] === start) last[1] = this.file.count;
    else runs.push([start, this.file.count]);
    return this.#endBatch();
  }

  #endBatch(): Promise<void> {
    this.#closing.signal.throwIfAborted();
    this.#access.signal?.throwIfAborted();
    return this.file.flush();
  }
}

const plain = new PlainKeyValue();

/** Whether a block may have an unread row that is the last of a key at a revision. */
function lacks(block: Block, revision: number, isKeySearched = false): boolean {
  const hasLastRow = block.isSkimmed || (isKeySearched && block.isSearched);
  return block.from <= revision && !block.isLoaded && !(hasLastRow && block.to <= revision);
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
  // A change is received within a second, or else has a lower bound of its own.
  const notBefore = Math.min(time.sinceMillis, time.millis - EXACT_MILLIS);
  if (receipts.at(-3) === revision) return;
  if (receipts.at(-2) === notBefore && receipts.at(-1) === time.millis) receipts.length -= 3;
  receipts.push(revision, notBefore, time.millis);
}

/** Returns when the changes of a block were received, in order. */
export function receivedSpans({ from, receipts }: Block): TimeSpan[] {
  const spans: TimeSpan[] = [];
  for (let at = 0; at < receipts.length; at += 3) {
    const [last = 0, notBefore = 0, notAfter = 0] = receipts.slice(at, at + 3);
    spans.push({ first: (spans.at(-1)?.last ?? from - 1) + 1, last, notBefore, notAfter });
  }
  return spans;
}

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
    // A follower replaces a file without changes at any time.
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

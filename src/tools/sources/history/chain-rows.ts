import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText } from '../../../base/bytes.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';
import { Lease } from '../../../protocol/proto/gen/leasepb/lease.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { keyOf, PlainKeyValue, valueBytesOf } from '../../../protocol/proto/hot/key-value.js';
import type { Row } from '../../../storage/backend/backend.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { type UnpackSettings, unpackPlan } from '../../backup/restore/recovered-snapshot.js';
import type { Chain } from '../../backup/segments/chain.js';
import { readHistory } from '../../backup/segments/history.js';
import { planWith } from '../../backup/segments/recovery-plan.js';
import type { Segment } from '../../backup/segments/segment.js';
import { type TimeRecord, visitKeyRows } from '../../backup/segments/segment-content.js';
import { SegmentReader } from '../../backup/segments/segment-store.js';
import type { BackupStore } from '../../backup/store.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { LeaseClocks } from '../../decoding/lease-clocks.js';
import { type Database, findBucket, openDatabase } from '../../files/database/database.js';
import { openKeyspace } from '../../files/database/keyspace.js';
import type { RevisionSpan } from '../source.js';
import { KeySearch } from './key-search.js';
import { RowFile } from './row-file.js';

/** A block ends with the file that reaches one of these limits. */
const BLOCK = { files: 32, revisions: 2000 };
/** A key that is in none of this many blocks is also looked for in the full backup. */
const NEAR_BLOCKS = 2;
/** For more keys than this, a search is no faster than keeping all rows. */
const MAX_SEARCHED_KEYS = 50_000;

export interface StoreAccess extends UnpackSettings {
  readonly store: BackupStore;
  readonly decoding?: DecodeOptions | undefined;
  /** Creates an empty, private directory, which the caller removes. */
  readonly temporaryDirectory: () => Promise<string>;
}

/** What is read at once: the full backup, or some files of stored changes. */
export interface Block extends RevisionSpan {
  /** Empty for the full backup. */
  readonly segments: readonly Segment[];
  /** The rows of its changes, in order. Each run excludes its end. */
  readonly runs: [start: number, end: number][];
  /** For each receipt of stored changes: its last revision, and both bounds of its time. */
  readonly receipts: number[];
  loading?: Promise<void>;
  isLoaded?: boolean;
  searching?: Promise<void>;
  /** Whether its last row of each searched key is known. */
  isSearched?: boolean;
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
  #database: Promise<Database> | undefined;

  constructor(chain: Chain, scope: RangeBounds, access: StoreAccess) {
    this.scope = scope;
    this.file = new RowFile(access.temporaryDirectory);
    this.blocks = blocksOf(chain);
    this.#chain = chain;
    this.#access = access;
    this.#reader = new SegmentReader(access.store, chain.manifest, access.keys);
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

  /** Reads all that the keys of a revision depend on. */
  async loadUpTo(revision: number): Promise<void> {
    const [backup, ...later] = this.blocks;
    const unpacking = this.load(backup);
    const unread = later.filter(({ from, isLoaded }) => from <= revision && !isLoaded);
    for (const block of unread) await this.load(block);
    await unpacking;
  }

  /** Returns a key as it was at a revision. Reads backwards until the answer is certain. */
  async keyAt(key: KeyText, revision: number): Promise<KeyValue | undefined> {
    const { file, blocks } = this;
    for (let tries = 0; ; tries++) {
      const isSearched = this.#search?.keys.has(key);
      const isUnread = (block: Block): boolean =>
        block.from <= revision &&
        !block.isLoaded &&
        !(isSearched && block.isSearched && block.to <= revision);
      const unread = blocks.findLast(isUnread);
      const { last, next } = file.around(key, revision);
      const found = last === undefined ? undefined : await file.read(last);
      const keyValue = found?.isDelete ? undefined : found?.keyValue;
      if (unread === undefined || (found?.keyValue.modRevision ?? 0) > unread.to) return keyValue;
      // Versions that follow each other have no change between them.
      const later = next === undefined ? undefined : (await file.read(next)).keyValue;
      if (later?.createRevision === revision + 1) return undefined;
      const isSameLife = keyValue && later?.createRevision === keyValue.createRevision;
      if (isSameLife && later?.version === keyValue.version + 1) return keyValue;
      if (unread.to <= revision && file.keys.length < MAX_SEARCHED_KEYS)
        this.#search ??= new KeySearch([key, ...file.keys]);
      const search = this.#search?.keys.has(key) ? this.#search : undefined;
      const read = (block: Block): Promise<void> =>
        block.loading ??
        (search && block.to <= revision ? this.#searchIn(block, search) : this.load(block));
      if (tries >= NEAR_BLOCKS) {
        void read(blocks[0]);
        if (search) void read(blocks[blocks.indexOf(unread) - 1] ?? unread);
      }
      await read(unread);
    }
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
    await Promise.allSettled(this.blocks.flatMap(({ loading, searching }) => [loading, searching]));
    await this.#closeDatabase();
    await this.file.close();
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

  async #searchBackup(search: KeySearch): Promise<void> {
    const { bucket } = await openKeyspace(await this.#openDatabase());
    for await (const rows of bucket?.rows({ reuses: true }) ?? []) {
      for (const [key, value] of rows)
        search.see(value, 0, value.length, mainRevisionOf(key), isTombstoneKey(key));
      search.keep(this.file);
      await this.#endBatch();
    }
  }

  async #searchChanges({ segments }: Block, search: KeySearch): Promise<void> {
    for await (const [, content] of this.#reader.readAll(segments)) {
      visitKeyRows(content, (bytes, keyAt, valueAt, end) => {
        search.see(
          bytes,
          valueAt,
          end,
          mainRevisionOf(bytes, keyAt),
          isTombstoneKey(bytes, keyAt, valueAt),
        );
      });
      search.keep(this.file);
      await this.#endBatch();
    }
  }

  #openDatabase(): Promise<Database> {
    const { store, temporaryDirectory } = this.#access;
    this.#database ??= temporaryDirectory().then(async (directory) => {
      const plan = planWith(this.#chain, this.blocks[0].to);
      try {
        const options = { ...this.#access, directory, signal: this.#closing.signal };
        return await openDatabase(nodeFs, await unpackPlan(store, plan, options));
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
    await this.#readDatabase(await this.#openDatabase(), block);
    await this.#closeDatabase();
  }

  async #readDatabase(database: Database, block: Block): Promise<void> {
    const { bucket } = await openKeyspace(database);
    for await (const rows of bucket?.rows({ reuses: true }) ?? []) {
      const start = this.file.count;
      for (const row of rows) {
        if (!this.#add(row).includes('leases/')) continue;
        const value = isTombstoneKey(row[0]) ? undefined : valueBytesOf(row[1]);
        this.#clocks.see(keyOf(row[1]), value, mainRevisionOf(row[0]));
      }
      await this.#endRun(block, start);
    }
    for await (const rows of (await findBucket(database, 'lease'))?.rows() ?? [])
      for (const row of rows) this.#addLease(row);
  }

  async #readChanges(block: Block): Promise<void> {
    const { from, to, segments, receipts } = block;
    for await (const records of readHistory(this.#reader, { revision: from - 1 }, segments, to)) {
      const start = this.file.count;
      let time: TimeRecord | undefined;
      for (const record of records) {
        if (record.kind === 'time') time = record;
        else if (record.kind === 'lease') this.#addLease(record.row);
        else {
          const revision = mainRevisionOf(record.row[0]);
          this.#add(record.row);
          if (time !== undefined) addReceipt(receipts, revision, time);
        }
      }
      await this.#endRun(block, start);
    }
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

  #addLease([, value]: Row): void {
    const { ID, TTL } = Lease.decode(value);
    this.#leases.set(ID, TTL);
  }

  #endRun({ runs }: Block, start: number): Promise<void> {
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

function addReceipt(receipts: number[], revision: number, time: TimeRecord): void {
  // A change is received within a second, or else has a lower bound of its own.
  const notBefore = Math.min(time.sinceMillis, time.millis - EXACT_MILLIS);
  if (receipts.at(-3) === revision) return;
  if (receipts.at(-2) === notBefore) receipts.length -= 3;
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

function blocksOf({ manifest, segments, end }: Chain): [Block, ...Block[]] {
  let to = manifest.revision;
  const blocks: [Block, ...Block[]] = [{ from: 0, to, segments: [], runs: [], receipts: [] }];
  let [from, some] = [to + 1, [] as Segment[]];
  for (const segment of segments) {
    // A follower replaces a file without changes at any time.
    if (segment.end.revision <= to) continue;
    to = segment.end.revision;
    const isFull = some.push(segment) === BLOCK.files || to - from >= BLOCK.revisions;
    if (!isFull && to < end.revision) continue;
    blocks.push({ from, to, segments: some, runs: [], receipts: [] });
    [from, some] = [to + 1, []];
  }
  return blocks;
}

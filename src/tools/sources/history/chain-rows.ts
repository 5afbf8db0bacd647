import { join } from 'node:path';
import { EMPTY_BYTES, type KeyText } from '../../../base/bytes.js';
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
import { BackupDamage } from '../../backup/damage.js';
import { type UnpackSettings, unpackPlan } from '../../backup/restore/recovered-snapshot.js';
import type { Chain } from '../../backup/segments/chain.js';
import { Continuation, SegmentDamage } from '../../backup/segments/continuation.js';
import { planWith } from '../../backup/segments/recovery-plan.js';
import type { Segment } from '../../backup/segments/segment.js';
import {
  type SegmentContent,
  type TimeRecord,
  visitKeyRows,
} from '../../backup/segments/segment-content.js';
import { SegmentReader } from '../../backup/segments/segment-store.js';
import type { BackupStore } from '../../backup/store.js';
import type { DecodeOptions } from '../../decoding/decode-value.js';
import { LeaseClocks } from '../../decoding/lease-clocks.js';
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
  /** The file before its first one. */
  readonly previous?: Segment | undefined;
  /** The rows of its changes, in order. Each run excludes its end. */
  readonly runs: [start: number, end: number][];
  /** For each receipt of stored changes: its last revision, and both bounds of its time. */
  readonly receipts: number[];
  loading?: Promise<void>;
  isLoaded?: boolean;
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
    const unread = later.filter((block) => lacks(block, revision));
    for (const block of unread)
      await (block.loading ?? (block.to <= revision ? this.#skim(block) : this.load(block)));
    await unpacking;
  }

  /** Returns a key as it was at a revision. Reads backwards until the answer is certain. */
  async keyAt(key: KeyText, revision: number): Promise<KeyValue | undefined> {
    const { file, blocks } = this;
    for (let tries = 0; ; tries++) {
      const isSearched = this.#search?.has(key);
      const unread = blocks.findLast((block) => lacks(block, revision, isSearched));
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
      const search = this.#search?.has(key) ? this.#search : undefined;
      const read = (block: Block): Promise<void> =>
        block.loading ??
        (search && block.to <= revision ? this.#searchIn(block, search) : this.load(block));
      // The second version of a key tells where the first one is.
      const created = later && later.createRevision <= revision ? later.createRevision : 0;
      const origin = blocks.find(({ to }) => created <= to) ?? unread;
      if (created > 0 && later?.version === 2 && lacks(origin, revision, isSearched)) {
        await read(origin);
        continue;
      }
      if (tries >= NEAR_BLOCKS) {
        if (origin === blocks[0]) void read(origin);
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
    await Promise.allSettled(
      this.blocks.flatMap((each) => [each.loading, each.searching, each.skimming]),
    );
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
    const { from, to, receipts } = block;
    const continuation = new Continuation(from - 1, to);
    for await (const [segment, content] of this.#contentsOf(block)) {
      const start = this.file.count;
      let time: TimeRecord | undefined;
      for (const record of continuation.take(segment, content)) {
        if (record.kind === 'time') time = record;
        else if (record.kind === 'lease') this.#addLease(record.row[1]);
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

  #addLease(value: Buffer): void {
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

/** Whether a block may have an unread row that is the last of a key at a revision. */
function lacks(block: Block, revision: number, isKeySearched = false): boolean {
  const hasLastRow = block.isSkimmed || (isKeySearched && block.isSearched);
  return block.from <= revision && !block.isLoaded && !(hasLastRow && block.to <= revision);
}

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
    const previous = blocks.at(-1)?.segments.at(-1);
    blocks.push({ from, to, segments: some, previous, runs: [], receipts: [] });
    [from, some] = [to + 1, []];
  }
  return blocks;
}

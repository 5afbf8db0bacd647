import { EMPTY_BYTES } from '../../base/bytes.js';
import type { RowVisitor } from '../backend/backend.js';
import { encodeBranch } from './branch.js';
import { encodeBucket } from './leaf.js';
import { encodeMetaPage } from './meta.js';
import { CountedLeaf, type OpenLeaf, PackedLeaf } from './open-leaf.js';
import { encodePageHeader, PAGE_BYTES, PageKind } from './page.js';
import { type PageSink, TreeBuilder } from './tree-builder.js';

/** The contents of a bbolt file. They are read twice, and both passes must return the same rows. */
export interface ImageSource {
  /** Bucket names in byte order. */
  readonly buckets: readonly string[];
  /**
   * Returns the rows of a bucket in ascending key order. Keys are unique and 1 to 32,768 bytes
   * long. Each row is used only until the next one is requested.
   */
  rows(bucket: string): Iterable<readonly [key: Uint8Array, value: Uint8Array]>;
  /**
   * Visits the same rows without copying them. Implemented only where it is faster than `rows`.
   *
   * @param lengthsOnly if true, the values may be missing; only their lengths (`end - valueAt`) are
   *   valid
   */
  visit?(bucket: string, visit: RowVisitor, lengthsOnly: boolean): Iterable<void> | undefined;
}

export interface ImageOptions {
  /**
   * Whether to store a freelist page, as bbolt's own tools do; etcd on Linux stores none. Default
   * false.
   */
  readonly storeFreelist?: boolean;
}

/** The layout of a file. It must be known before the first byte can be written. */
export interface ImageLayout {
  readonly pageCount: number;
  /** Length of the file. */
  readonly bytes: number;
  /** Root page of the tree that contains the buckets. */
  readonly root: number;
  readonly storeFreelist: boolean;
}

/**
 * The file is returned in blocks of this many bytes; the last may be shorter. A block is sent as
 * one gRPC message, which should stay below 32 KiB. For each larger message, Go clients clear a
 * buffer of 1 MiB (grpc-go: mem/buffer_pool.go).
 */
export const BLOCK_BYTES = 7 * PAGE_BYTES;

/** Several blocks share one allocation. */
const SLAB_BYTES = 4 * BLOCK_BYTES;
/** Pages that span two blocks are first encoded in a reused buffer of this size. */
const SCRATCH_BYTES = 128 * 1024;
/** A step ends after this many rows or bytes, so that the caller can do other work in between. */
const STEP_ROWS = 256;
const STEP_BYTES = 64 * 1024;
/** Number of the last transaction. bbolt stores a transaction with an even number in page 0. */
const NEWER_TRANSACTION = 2n;

/** Whether bbolt has committed more transactions to a file than an image has. */
export function isWrittenByBbolt(file: { readonly transaction: bigint }): boolean {
  return file.transaction > NEWER_TRANSACTION;
}
const FREELIST_PAGE = 2;

/**
 * Reads the source once to find out the length of the file and its root page. Memory use does not
 * depend on the size of the source. Iterate until the generator returns the layout; each step is
 * short.
 */
export function* planImage(
  source: ImageSource,
  { storeFreelist = false }: ImageOptions = {},
): Generator<undefined, ImageLayout> {
  const pages = new PageCounter(firstTreePage(storeFreelist));
  const root = yield* buildTrees(source, pages);
  return { pageCount: pages.next, bytes: pages.next * PAGE_BYTES, root, storeFreelist };
}

/**
 * Reads the source a second time and yields the file as a sequence of blocks, which the caller may
 * keep. A caller that stops early must call `return()` on the generator.
 *
 * @throws Error if the source changed since `layout` was planned
 */
export function* writeImage(source: ImageSource, layout: ImageLayout): Generator<Buffer> {
  const pages = new PageEncoder(firstTreePage(layout.storeFreelist));
  encodeHead(pages, layout);
  const building = buildTrees(source, pages);
  try {
    for (let step = building.next(); ; step = building.next()) {
      yield* pages.takeBlocks();
      if (!step.done) continue;
      if (step.value !== layout.root || pages.next !== layout.pageCount) {
        throw new Error('the source of a bbolt file changed between its two readings');
      }
      break;
    }
  } finally {
    building.return(0);
  }
  const rest = pages.rest();
  if (rest.length > 0) yield rest;
}

function firstTreePage(storeFreelist: boolean): number {
  return storeFreelist ? FREELIST_PAGE + 1 : FREELIST_PAGE;
}

function encodeHead(pages: PageEncoder, layout: ImageLayout): void {
  const meta = {
    pageBytes: PAGE_BYTES,
    root: layout.root,
    freelist: layout.storeFreelist ? FREELIST_PAGE : undefined,
    highWaterMark: layout.pageCount,
  };
  pages.write(1, (target, at) => {
    encodeMetaPage(target, at, 0, { ...meta, transaction: NEWER_TRANSACTION });
  });
  pages.write(1, (target, at) => {
    encodeMetaPage(target, at, 1, { ...meta, transaction: NEWER_TRANSACTION - 1n });
  });
  if (!layout.storeFreelist) return;
  pages.write(1, (target, at) => {
    const header = { id: FREELIST_PAGE, flags: PageKind.freelist, count: 0, overflow: 0 };
    encodePageHeader(target, at, header);
  });
}

/**
 * Builds the trees of all buckets and then the root tree, which contains the buckets. Returns the
 * root page.
 */
function* buildTrees<Leaf extends OpenLeaf>(
  source: ImageSource,
  sink: ImageSink<Leaf>,
): Generator<undefined, number> {
  const root = new TreeBuilder(sink, PAGE_BYTES);
  for (const name of source.buckets) {
    const value = yield* buildBucket(source, name, sink);
    root.add({ key: Buffer.from(name, 'latin1'), value, isBucket: true });
  }
  const built = root.finish(false);
  if (!('page' in built)) throw new Error('the root bucket of a file must have a page of its own');
  return built.page;
}

/** Builds the tree of one bucket and returns the value that the root tree stores for it. */
function* buildBucket<Leaf extends OpenLeaf>(
  source: ImageSource,
  bucket: string,
  sink: ImageSink<Leaf>,
): Generator<undefined, Buffer> {
  const tree = new TreeBuilder(sink, PAGE_BYTES);
  let rows = 0;
  let bytes = 0;
  const visit: RowVisitor = (place, keyAt, valueAt, end) => {
    tree.addPlaced(place, keyAt, valueAt, end);
    rows++;
    bytes += end - keyAt;
  };
  const add = (key: Uint8Array, value: Uint8Array) => {
    tree.add({ key, value, isBucket: false });
    rows++;
    bytes += key.length + value.length;
  };
  const reading =
    source.visit?.(bucket, visit, sink.lengthsOnly) ?? addEach(source.rows(bucket), add);
  for (const _ of reading) {
    if (rows < STEP_ROWS && bytes < STEP_BYTES) continue;
    yield;
    rows = 0;
    bytes = 0;
  }
  const built = tree.finish(true);
  return 'page' in built ? encodeBucket(built.page) : built.inline;
}

function* addEach(
  rows: ReturnType<ImageSource['rows']>,
  add: (key: Uint8Array, value: Uint8Array) => void,
): Generator<void> {
  for (const [key, value] of rows) {
    add(key, value);
    yield;
  }
}

function pagesOf(bytes: number): number {
  return Math.ceil(bytes / PAGE_BYTES);
}

interface ImageSink<Leaf extends OpenLeaf> extends PageSink<Leaf> {
  /** Whether only the lengths of values are needed, not their bytes. */
  readonly lengthsOnly: boolean;
}

/** Counts pages without writing them. */
class PageCounter implements ImageSink<CountedLeaf> {
  readonly lengthsOnly = true;
  next: number;

  constructor(first: number) {
    this.next = first;
  }

  openLeaf(): CountedLeaf {
    return new CountedLeaf();
  }

  leaf({ bytes }: CountedLeaf): number {
    return this.#take(bytes);
  }

  branch(_children: unknown, bytes: number): number {
    return this.#take(bytes);
  }

  #take(bytes: number): number {
    const id = this.next;
    this.next += pagesOf(bytes);
    return id;
  }
}

/** Writes consecutive pages into blocks. */
export class PageEncoder implements ImageSink<PackedLeaf> {
  readonly lengthsOnly = false;
  next: number;
  /** Memory for the next blocks. */
  #unused = EMPTY_BYTES;
  #block = this.#newBlock();
  #used = 0;
  readonly #scratch = Buffer.allocUnsafeSlow(SCRATCH_BYTES);
  #finished: Buffer[] = [];

  constructor(first: number) {
    this.next = first;
  }

  openLeaf(): PackedLeaf {
    return new PackedLeaf();
  }

  leaf(leaf: PackedLeaf): number {
    const id = this.next;
    const count = pagesOf(leaf.bytes);
    this.#write(count, (target, at) => {
      const end = leaf.encode(target, at, { id, overflow: count - 1 });
      // Buffer's own method calls into Node.js, which is slower for a few bytes.
      Uint8Array.prototype.fill.call(target, 0, end, at + count * PAGE_BYTES);
    });
    this.next += count;
    return id;
  }

  branch(children: Parameters<PageSink['branch']>[0], bytes: number): number {
    const id = this.next;
    const count = pagesOf(bytes);
    this.write(count, (target, at) => {
      encodeBranch(target, at, { id, overflow: count - 1 }, children);
    });
    this.next += count;
    return id;
  }

  /** Calls `encode` to fill the next `count` pages, which are zero-filled beforehand. */
  write(count: number, encode: (target: Buffer, at: number) => void): void {
    this.#write(count, (target, at) => {
      target.fill(0, at, at + count * PAGE_BYTES);
      encode(target, at);
    });
  }

  /** Calls `encode` to write every byte of the next `count` pages. */
  #write(count: number, encode: (target: Buffer, at: number) => void): void {
    const bytes = count * PAGE_BYTES;
    if (this.#used + bytes <= BLOCK_BYTES) {
      encode(this.#block, this.#used);
      this.#advance(bytes);
      return;
    }
    const pages = bytes > SCRATCH_BYTES ? Buffer.allocUnsafeSlow(bytes) : this.#scratch;
    encode(pages, 0);
    for (let at = 0; at < bytes;) {
      const copied = pages.copy(this.#block, this.#used, at, bytes);
      at += copied;
      this.#advance(copied);
    }
  }

  takeBlocks(): Buffer[] {
    const blocks = this.#finished;
    if (blocks.length > 0) this.#finished = [];
    return blocks;
  }

  /** Returns the last, incomplete block. */
  rest(): Buffer {
    return this.#block.subarray(0, this.#used);
  }

  #advance(bytes: number): void {
    this.#used += bytes;
    if (this.#used < BLOCK_BYTES) return;
    this.#finished.push(this.#block);
    this.#block = this.#newBlock();
    this.#used = 0;
  }

  #newBlock(): Buffer {
    const memory = this.#unused.length > 0 ? this.#unused : Buffer.allocUnsafeSlow(SLAB_BYTES);
    this.#unused = memory.subarray(BLOCK_BYTES);
    return memory.subarray(0, BLOCK_BYTES);
  }
}

import { BackendDamageError } from './backend.js';

/* The layout of LMDB's files: data format 2 on a 64-bit little-endian machine. */

/**
 * Page size in bytes. It is the same on every platform, so that a data directory can move between
 * machines.
 */
export const LMDB_PAGE_BYTES = 4096;
/** The file name of LMDB's reader table is the database's file name plus this suffix. */
export const LOCK_SUFFIX = '-lock';
/** Number of meta pages: pages 0 and 1. */
export const META_PAGES = 2;
const DATA_FORMAT = 2;
const MAGIC = 0xbeefc0de;
const SWAPPED_MAGIC = 0xdec0efbe;
const MAGIC_OFFSET = 24;

/** Page types, as bits of the flags in the page header. */
export const LmdbPageKind = { branch: 0x01, leaf: 0x02, overflow: 0x04, meta: 0x08 } as const;

/** The flags that decide how LMDB reads a page: its type, and two for keys with several values. */
const LAYOUT_FLAGS = 0x6f;

/**
 * Page header: page number (8 bytes), transaction (8), padding (2), flags (2), lower (2), upper
 * (2). `lower` and `upper` bound the free space. These bounds and the node offsets that follow the
 * header are relative to the end of the header. An overflow page has its number of pages (4 bytes)
 * in place of the bounds.
 */
export const PAGE_HEADER_BYTES = 24;
/**
 * Node header: low and high half of a size or page number (2 bytes each), flags (2), key size (2).
 */
export const NODE_HEADER_BYTES = 8;
/** Number of bytes in a page that are available for node offsets and nodes. */
const NODE_SPACE_BYTES = LMDB_PAGE_BYTES - PAGE_HEADER_BYTES;
const NODE_ON_OVERFLOW_PAGES = 0x01;
const NODE_IS_TABLE = 0x02;
/**
 * Tree record: padding (4 bytes), flags (2), depth (2), three page counts and the number of entries
 * (8 each), root page (8).
 */
const TREE_RECORD_BYTES = 48;
/**
 * Reference to a value that does not fit into a leaf: first page (8 bytes), transaction (8), number
 * of pages (8).
 */
export const OVERFLOW_RECORD_BYTES = 24;
/** Maximum number of levels of a tree. A deeper tree would not fit into the address space. */
const MAX_TREE_DEPTH = 32;
const NO_ROOT = 0xffff_ffff_ffff_ffffn;

/** Thrown if an LMDB file is damaged or has an unsupported format. */
export class LmdbFileError extends BackendDamageError {
  override readonly name = 'LmdbFileError';
  readonly file: string;
  /** Where the fault is, in bytes from the start of the file. */
  readonly offset: number;
  /** What is wrong, without the file name and the offset. */
  readonly reason: string;
  /** Set if the damage is within one put of the bucket `key`, whose revision can still be told. */
  readonly revision: number | undefined;

  constructor(file: string, offset: number, reason: string, revision?: number) {
    super(`${file}: ${reason} (offset ${offset})`);
    this.file = file;
    this.offset = offset;
    this.reason = reason;
    this.revision = revision;
  }
}

/** The record of a B+ tree of key-value pairs. */
export interface LmdbTree {
  /** How LMDB compares keys and stores values. 0 means byte order and one value for each key. */
  readonly flags: number;
  /** Number of levels. At depth 1 the root is a leaf page. */
  readonly depth: number;
  /** The root page, or undefined if the tree is empty. */
  readonly root: number | undefined;
  /** Number of rows. */
  readonly entries: number;
  readonly branchPages: number;
  readonly leafPages: number;
  readonly overflowPages: number;
}

export const EMPTY_TREE: LmdbTree = {
  flags: 0,
  depth: 0,
  root: undefined,
  entries: 0,
  branchPages: 0,
  leafPages: 0,
  overflowPages: 0,
};

/** The contents of a meta page. */
export interface LmdbMeta {
  readonly transaction: number;
  readonly lastPage: number;
  readonly freePages: LmdbTree;
  /** The tree whose leaves contain the records of the named tables. */
  readonly tables: LmdbTree;
}

/** The bytes of a page, and where they were read. */
export interface LmdbPage {
  readonly file: string;
  readonly number: number;
  readonly bytes: Buffer;
}

/** A value stored on pages of its own. */
export interface OverflowValue {
  readonly first: number;
  readonly pages: number;
  /** Length of the value. */
  readonly bytes: number;
}

export interface LmdbLeafNode {
  /** Offset from the start of the page. */
  readonly offset: number;
  readonly key: Buffer;
  readonly value: Buffer | OverflowValue | LmdbTree;
  readonly kind: 'value' | 'overflow' | 'table';
}

export interface LmdbBranchNode {
  readonly offset: number;
  /** Empty in the first node of a page, where it stands for the lowest possible key. */
  readonly key: Buffer;
  readonly child: number;
}

/** Whether `head` looks like the start of an LMDB file. */
export function looksLikeLmdb(head: Buffer): boolean {
  if (head.length < MAGIC_OFFSET + 4) return false;
  const magic = head.readUInt32LE(MAGIC_OFFSET);
  return magic === MAGIC || magic === SWAPPED_MAGIC;
}

/** @throws LmdbFileError */
export function decodeLmdbMeta(page: LmdbPage): LmdbMeta {
  const { bytes, number } = page;
  if (bytes.length < LMDB_PAGE_BYTES) {
    throw lmdbError(page, bytes.length, 'the file is shorter than its two meta pages');
  }
  const magic = bytes.readUInt32LE(MAGIC_OFFSET);
  if (magic === SWAPPED_MAGIC) {
    throw lmdbError(page, MAGIC_OFFSET, 'it was written by a machine of another byte order');
  }
  if (magic !== MAGIC || (flagsOf(bytes) & LmdbPageKind.meta) === 0) {
    throw lmdbError(page, 0, `meta page ${number} is not that of an LMDB file`);
  }
  const format = bytes.readUInt16LE(28);
  if (format !== DATA_FORMAT) {
    throw lmdbError(page, 28, `the LMDB data format is ${format}, expected ${DATA_FORMAT}`);
  }
  const pageBytes = bytes.readUInt32LE(48);
  if (pageBytes !== LMDB_PAGE_BYTES) {
    throw lmdbError(page, 48, `the pages have ${pageBytes} bytes, expected ${LMDB_PAGE_BYTES}`);
  }
  return {
    freePages: decodeTree(page, 48),
    tables: decodeTree(page, 48 + TREE_RECORD_BYTES),
    lastPage: Number(bytes.readBigUInt64LE(144)),
    transaction: Number(bytes.readBigUInt64LE(152)),
  };
}

/**
 * Returns the meta page of the last commit.
 *
 * @throws LmdbFileError if LMDB, which finds that page by its transaction's number, would take the
 *   other page
 */
export function newestMeta(file: string, first: LmdbMeta, second: LmdbMeta): LmdbMeta {
  const number = second.transaction > first.transaction ? 1 : 0;
  const newest = number === 1 ? second : first;
  if (newest.transaction % META_PAGES === number) return newest;
  throw lmdbError({ file, number }, 152, `meta page ${number} has a wrong transaction number`);
}

/** Checks the header of a page of a tree. `last` is the number of the last transaction. */
export function requireTreePage(page: LmdbPage, name: 'branch' | 'leaf', last: number): void {
  const kind = flagsOf(page.bytes) & LAYOUT_FLAGS;
  const expected = name === 'leaf' ? LmdbPageKind.leaf : LmdbPageKind.branch;
  if (pageNumberOf(page.bytes) !== page.number || kind !== expected) {
    throw lmdbError(page, 0, `page ${page.number} is not a ${name} page`);
  }
  requireNotNewer(page, last);
}

/** Checks the header of the first page of a value. `last` is the number of the last transaction. */
export function requireValuePage(page: LmdbPage, pages: number | undefined, last: number): void {
  const { bytes, number } = page;
  const isRight =
    pageNumberOf(bytes) === number &&
    (flagsOf(bytes) & LAYOUT_FLAGS) === LmdbPageKind.overflow &&
    overflowPagesOf(bytes) === pages;
  if (!isRight) throw lmdbError(page, 0, `page ${number} is not the first page of a value`);
  requireNotNewer(page, last);
}

/**
 * Checks that a page is not newer than the last transaction. LMDB would treat such a page as its own
 * uncommitted copy and write to it.
 */
function requireNotNewer(page: LmdbPage, last: number): void {
  const transaction = transactionOf(page.bytes);
  if (transaction <= last) return;
  const written = `page ${page.number} was written by transaction ${transaction}`;
  throw lmdbError(page, 8, `${written}, after the last one, ${last}`);
}

/** The page number stored in the page header. */
function pageNumberOf(bytes: Buffer): number {
  return uint64At(bytes, 0);
}

/** The number of the transaction that wrote the page. */
export function transactionOf(bytes: Buffer): number {
  return uint64At(bytes, 8);
}

export function flagsOf(bytes: Buffer): number {
  return uint16At(bytes, 18);
}

/** Like `readUInt16LE`, but without its checks, which would double the time to visit a row. */
export function uint16At(bytes: Buffer, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

export function uint32At(bytes: Buffer, at: number): number {
  return (uint16At(bytes, at) | (uint16At(bytes, at + 2) << 16)) >>> 0;
}

function uint64At(bytes: Buffer, at: number): number {
  const high = uint32At(bytes, at + 4);
  return high === 0 ? uint32At(bytes, at) : high * 2 ** 32 + uint32At(bytes, at);
}

/** Returns the free space of a branch page or a leaf page. */
export function unusedBytesOf(page: Buffer): number {
  return page.readUInt16LE(22) - page.readUInt16LE(20);
}

/** The number of pages occupied by the value that starts on this overflow page. */
export function overflowPagesOf(bytes: Buffer): number {
  return uint32At(bytes, 20);
}

/** @throws LmdbFileError */
export function decodeLmdbBranch(page: LmdbPage): LmdbBranchNode[] {
  const nodes = nodeOffsets(page).map((offset) => {
    return { offset, key: keyAt(page, offset), child: childAt(page, offset) };
  });
  requireNoGaps(page, nodes, ({ key }) => key.length);
  return nodes;
}

function childAt({ bytes }: LmdbPage, offset: number): number {
  return bytes.readUInt32LE(offset) + bytes.readUInt16LE(offset + 4) * 2 ** 32;
}

/**
 * Decodes the rows of a leaf page. Keys and values are views of the page.
 *
 * @throws LmdbFileError
 */
export function decodeLmdbLeaf(page: LmdbPage): LmdbLeafNode[] {
  const nodes = nodeOffsets(page).map((offset) => decodeLeafNode(page, offset));
  requireNoGaps(page, nodes, ({ key, kind, value }) => key.length + BYTES_IN_LEAF[kind](value));
  return nodes;
}

const BYTES_IN_LEAF: Readonly<
  Record<LmdbLeafNode['kind'], (value: LmdbLeafNode['value']) => number>
> = {
  value: (value) => (value as Buffer).length,
  overflow: () => OVERFLOW_RECORD_BYTES,
  table: () => TREE_RECORD_BYTES,
};

/**
 * Checks that the nodes fill the end of the page without gaps. LMDB stores them that way, each at
 * an even offset, so this check detects wrong lengths and missing rows.
 */
function requireNoGaps<Node extends { readonly offset: number }>(
  page: LmdbPage,
  nodes: readonly Node[],
  bytesOf: (node: Node) => number,
): void {
  let end = PAGE_HEADER_BYTES + page.bytes.readUInt16LE(22);
  for (const node of nodes.toSorted((a, b) => a.offset - b.offset)) {
    if (node.offset !== end)
      throw lmdbError(page, node.offset, 'there is a gap or an overlap between two rows');
    const bytes = NODE_HEADER_BYTES + bytesOf(node);
    end += bytes + (bytes % 2);
  }
  if (end !== LMDB_PAGE_BYTES) {
    throw lmdbError(page, 22, `the rows of page ${page.number} do not end where the page ends`);
  }
}

export function lmdbError(
  { file, number }: Omit<LmdbPage, 'bytes'>,
  at: number,
  reason: string,
  revision?: number,
): LmdbFileError {
  return new LmdbFileError(file, number * LMDB_PAGE_BYTES + at, reason, revision);
}

function decodeLeafNode(page: LmdbPage, offset: number): LmdbLeafNode {
  const { bytes } = page;
  const key = keyAt(page, offset);
  const flags = bytes.readUInt16LE(offset + 4);
  const size = bytes.readUInt32LE(offset);
  const data = offset + NODE_HEADER_BYTES + key.length;
  if ((flags & NODE_ON_OVERFLOW_PAGES) !== 0) {
    return { offset, key, kind: 'overflow', value: decodeOverflow(page, offset) };
  }
  if (data + size > LMDB_PAGE_BYTES) throw lmdbError(page, offset, 'a row reaches beyond its page');
  if ((flags & NODE_IS_TABLE) !== 0) {
    if (size !== TREE_RECORD_BYTES) {
      throw lmdbError(page, offset, 'the record of a table has a wrong size');
    }
    return { offset, key, kind: 'table', value: decodeTree(page, data) };
  }
  return { offset, key, kind: 'value', value: bytes.subarray(data, data + size) };
}

/** Decodes the reference of a node whose value has pages of its own. */
export function decodeOverflow(page: LmdbPage, offset: number): OverflowValue {
  const { bytes } = page;
  const size = uint32At(bytes, offset);
  const data = offset + NODE_HEADER_BYTES + uint16At(bytes, offset + 6);
  if (data + OVERFLOW_RECORD_BYTES > LMDB_PAGE_BYTES) {
    throw lmdbError(page, offset, 'a row reaches beyond its page');
  }
  const pages = uint64At(bytes, data + 16);
  if (pages * LMDB_PAGE_BYTES < PAGE_HEADER_BYTES + size) {
    throw lmdbError(page, offset, `a value of ${size} bytes does not fit on its ${pages} pages`);
  }
  return { first: uint64At(bytes, data), pages, bytes: size };
}

function keyAt(page: LmdbPage, offset: number): Buffer {
  const start = offset + NODE_HEADER_BYTES;
  const end = start + page.bytes.readUInt16LE(offset + 6);
  if (end > LMDB_PAGE_BYTES) throw lmdbError(page, offset, 'a row reaches beyond its page');
  return page.bytes.subarray(start, end);
}

function decodeTree(page: LmdbPage, offset: number): LmdbTree {
  const flags = page.bytes.readUInt16LE(offset + 4);
  const depth = page.bytes.readUInt16LE(offset + 6);
  const root = page.bytes.readBigUInt64LE(offset + 40);
  if (depth > MAX_TREE_DEPTH)
    throw lmdbError(page, offset, `a tree has ${depth} levels, more than ${MAX_TREE_DEPTH}`);
  const entries = uint64At(page.bytes, offset + 32);
  if ((root === NO_ROOT) !== (entries === 0) || (root === NO_ROOT) !== (depth === 0)) {
    throw lmdbError(page, offset, `a tree cannot have ${entries} rows on ${depth} levels`);
  }
  return {
    flags,
    depth,
    root: root === NO_ROOT ? undefined : Number(root),
    entries,
    branchPages: uint64At(page.bytes, offset + 8),
    leafPages: uint64At(page.bytes, offset + 16),
    overflowPages: uint64At(page.bytes, offset + 24),
  };
}

/** Returns the offsets of a page's nodes, relative to the start of the page. */
function nodeOffsets(page: LmdbPage): number[] {
  const { lower, upper } = boundsOf(page);
  const nodes: number[] = [];
  for (let pointer = 0; pointer < lower; pointer += 2) {
    nodes.push(nodeOffset(page, pointer, upper));
  }
  return nodes;
}

/** Returns the bounds of the page's free space, counted from the end of the page header. */
export function boundsOf(page: LmdbPage): { lower: number; upper: number } {
  const lower = uint16At(page.bytes, 20);
  const upper = uint16At(page.bytes, 22);
  if (lower > upper || upper > NODE_SPACE_BYTES || lower % 2 !== 0) {
    throw lmdbError(page, 20, `page ${page.number} has impossible bounds ${lower} and ${upper}`);
  }
  return { lower, upper };
}

function nodeOffset(page: LmdbPage, pointer: number, upper: number): number {
  const node = uint16At(page.bytes, PAGE_HEADER_BYTES + pointer);
  if (node < upper || node + NODE_HEADER_BYTES > NODE_SPACE_BYTES) {
    const at = PAGE_HEADER_BYTES + pointer;
    throw lmdbError(page, at, `page ${page.number} refers to a row outside of the page`);
  }
  return PAGE_HEADER_BYTES + node;
}

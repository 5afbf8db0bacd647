import { encodePageHeader, PAGE_HEADER_BYTES, PageKind, readU64, writeU64 } from './page.js';

/** First field of a meta record. */
export const META_MAGIC = 0xed0cdaed;
/** Version of the file format. */
export const META_VERSION = 2;
const CHECKSUM_AT = 56;
/** Length of the used part of a meta page: the page header and the meta record. */
export const META_PAGE_BYTES = PAGE_HEADER_BYTES + 64;
const FNV_OFFSET_BASIS = 0xcbf29ce484222325n;
const FNV_PRIME = 0x100000001b3n;
/** Freelist page number that means that no freelist is stored. */
export const NO_FREELIST = 0xffff_ffff_ffff_ffffn;
const SMALLEST_PAGE_BYTES = 1024;
const LARGEST_PAGE_BYTES = 16 * 1024 * 1024;

/** The contents of a meta page. */
export interface BboltMeta {
  readonly pageBytes: number;
  /** Root page of the tree that contains the buckets. */
  readonly root: number;
  /** Page of the stored freelist, or undefined if none is stored. */
  readonly freelist: number | undefined;
  /** Number of allocated pages: the lowest page number that was never used. */
  readonly highWaterMark: number;
  readonly transaction: bigint;
}

/** 64-bit FNV-1a hash, bbolt's checksum of a meta page. */
function fnv1a64(bytes: Uint8Array): bigint {
  let hash = FNV_OFFSET_BASIS;
  for (const byte of bytes) hash = BigInt.asUintN(64, (hash ^ BigInt(byte)) * FNV_PRIME);
  return hash;
}

/** Writes the used part of a meta page. `page` is 0 or 1. */
export function encodeMetaPage(target: Buffer, at: number, page: 0 | 1, meta: BboltMeta): void {
  encodePageHeader(target, at, { id: page, flags: PageKind.meta, count: 0, overflow: 0 });
  const body = target.subarray(at + PAGE_HEADER_BYTES, at + META_PAGE_BYTES);
  body.fill(0);
  body.writeUInt32LE(META_MAGIC, 0);
  body.writeUInt32LE(META_VERSION, 4);
  body.writeUInt32LE(meta.pageBytes, 8);
  writeU64(body, 16, meta.root);
  body.writeBigUInt64LE(meta.freelist === undefined ? NO_FREELIST : BigInt(meta.freelist), 32);
  writeU64(body, 40, meta.highWaterMark);
  body.writeBigUInt64LE(meta.transaction, 48);
  body.writeBigUInt64LE(metaChecksum(body), CHECKSUM_AT);
}

/** Computes the checksum over the fields of a meta record. */
export function metaChecksum(record: Buffer): bigint {
  return fnv1a64(record.subarray(0, CHECKSUM_AT));
}

/** Returns bbolt's error message if a meta record is invalid. */
export function metaFault(record: Buffer): string | undefined {
  if (record.readUInt32LE(0) !== META_MAGIC) return 'invalid database';
  if (record.readUInt32LE(4) !== META_VERSION) return 'version mismatch';
  if (record.readBigUInt64LE(CHECKSUM_AT) !== metaChecksum(record)) return 'checksum error';
  return undefined;
}

/** Decodes the meta page at `at`. Returns an error message if it is invalid. */
export function decodeMetaPage(source: Buffer, at: number): BboltMeta | string {
  if (source.length < at + META_PAGE_BYTES) return 'invalid database';
  const body = source.subarray(at + PAGE_HEADER_BYTES, at + META_PAGE_BYTES);
  const fault = metaFault(body);
  if (fault !== undefined) return fault;
  const pageBytes = body.readUInt32LE(8);
  if (!isPageSize(pageBytes)) return `page size ${pageBytes} is not supported`;
  const freelist = body.readBigUInt64LE(32);
  return {
    pageBytes,
    root: readU64(body, 16),
    freelist: freelist === NO_FREELIST ? undefined : Number(freelist),
    highWaterMark: readU64(body, 40),
    transaction: body.readBigUInt64LE(48),
  };
}

/**
 * Returns the possible offsets of the second meta page in ascending order. They are needed if the
 * first meta page is damaged, because that page stores the page size.
 */
export function secondMetaOffsets(): number[] {
  const offsets: number[] = [];
  for (let size = SMALLEST_PAGE_BYTES; size <= LARGEST_PAGE_BYTES; size *= 2) offsets.push(size);
  return offsets;
}

function isPageSize(bytes: number): boolean {
  const isPowerOfTwo = bytes > 0 && (bytes & (bytes - 1)) === 0;
  return isPowerOfTwo && bytes >= SMALLEST_PAGE_BYTES && bytes <= LARGEST_PAGE_BYTES;
}

import { setUint32Le } from '../../base/bytes.js';

/** Length of a page header, and of each element of a leaf or branch page without its data. */
export const PAGE_HEADER_BYTES = 16;
export const ELEMENT_BYTES = 16;
/**
 * Size of the pages that we write. bbolt uses the machine's page size; 4 KiB keeps files small
 * everywhere.
 */
export const PAGE_BYTES = 4096;
/** Maximum number of elements in a page. */
export const MAX_ELEMENTS = 65_534;
/**
 * Value of the `count` field if a freelist's page count is too large for the field. The first entry
 * then contains the real count.
 */
export const HUGE_COUNT = 0xffff;

/** Page types, as stored in the header's flags. A page has exactly one type. */
export const PageKind = { branch: 0x01, leaf: 0x02, meta: 0x04, freelist: 0x10 } as const;

export interface PageHeader {
  readonly id: number;
  /** One of {@link PageKind} in a valid file. */
  readonly flags: number;
  readonly count: number;
  /** Number of overflow pages that follow this one. */
  readonly overflow: number;
}

export function encodePageHeader(target: Buffer, at: number, header: PageHeader): void {
  writeU64(target, at, header.id);
  target.writeUInt16LE(header.flags, at + 8);
  target.writeUInt16LE(header.count, at + 10);
  setUint32Le(target, at + 12, header.overflow);
}

/** Decodes a page header. `source` must contain the whole header. */
export function decodePageHeader(source: Buffer, at: number): PageHeader {
  return {
    id: readU64(source, at),
    flags: source.readUInt16LE(at + 8),
    count: source.readUInt16LE(at + 10),
    overflow: source.readUInt32LE(at + 12),
  };
}

/**
 * Reads a page number or a count. Values above 2^53 lose precision but stay too large for any file,
 * so the check against the file's length still rejects them.
 */
export function readU64(source: Buffer, at: number): number {
  return source.readUInt32LE(at) + source.readUInt32LE(at + 4) * 2 ** 32;
}

export function writeU64(target: Buffer, at: number, value: number): void {
  setUint32Le(target, at, value % 2 ** 32);
  setUint32Le(target, at + 4, Math.floor(value / 2 ** 32));
}

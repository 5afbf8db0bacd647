import { setUint32Le } from '../../base/bytes.js';

/**
 * A frame consists of a length field of 8 bytes, a record, and zeros up to a multiple of 8 bytes.
 * The alignment ensures that a length field is never split between two disk sectors.
 */

export const LENGTH_FIELD_BYTES = 8;
/** A segment begins with a CRC record of this length, and the metadata follow it. */
export const METADATA_OFFSET = 16;
/** Disks write whole sectors, so an interrupted write may leave some sectors unwritten. */
const SECTOR_BYTES = 512;
const TWO_POW_32 = 0x1_0000_0000;
/** Set in the high word if bits 24 to 26 contain the number of padding bytes. */
const PADDED_FLAG = 0x8000_0000;

/** Returns the number of padding bytes that follow a record. */
export function paddingOf(recordBytes: number): number {
  return -recordBytes & 7;
}

/** Writes the length field for a record at `offset`. */
export function writeLengthField(buffer: Buffer, offset: number, recordBytes: number): void {
  const pad = paddingOf(recordBytes);
  const flags = pad === 0 ? 0 : (PADDED_FLAG | (pad << 24)) >>> 0;
  setUint32Le(buffer, offset, recordBytes);
  setUint32Le(buffer, offset + 4, flags + Math.floor(recordBytes / TWO_POW_32));
}

/**
 * Reads the length of the record, without padding, from a length field. The field is read as two
 * words, because with the flags in its top byte its value would exceed 2^53.
 */
export function recordBytesAt(buffer: Buffer, offset: number): number {
  return (buffer.readUInt32LE(offset + 4) & 0xff_ffff) * TWO_POW_32 + buffer.readUInt32LE(offset);
}

/** Reads the number of padding bytes, 0 to 7, from a length field. */
export function padBytesAt(buffer: Buffer, offset: number): number {
  const high = buffer.readUInt32LE(offset + 4);
  return high >= PADDED_FLAG ? (high >>> 24) & 7 : 0;
}

/** Whether the length field is all zeros, which marks the end of the used space. */
export function isEndMark(buffer: Buffer, offset: number): boolean {
  return buffer.readUInt32LE(offset) === 0 && buffer.readUInt32LE(offset + 4) === 0;
}

/**
 * Whether an invalid record was only partly written before a power failure. A record counts as
 * partly written if one of its sectors contains only zeros.
 */
export function isTorn(recordAndPadding: Uint8Array, fileOffset: number): boolean {
  for (let at = 0; at < recordAndPadding.length;) {
    const toBoundary = SECTOR_BYTES - ((fileOffset + at) % SECTOR_BYTES);
    const end = Math.min(at + toBoundary, recordAndPadding.length);
    if (isAllZero(recordAndPadding, at, end)) return true;
    at = end;
  }
  return false;
}

function isAllZero(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at++) if (bytes[at] !== 0) return false;
  return true;
}

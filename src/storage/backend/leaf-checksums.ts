import { dataViewOf, writeBytes } from '../../base/bytes.js';
import { crc32c } from '../../base/crc32c.js';
import type { Bucket } from './backend.js';
import type { LeafCursor } from './lmdb-leaf.js';
import {
  LMDB_PAGE_BYTES,
  NODE_HEADER_BYTES,
  OVERFLOW_RECORD_BYTES,
  PAGE_HEADER_BYTES,
} from './lmdb-page.js';
import { CHECKSUM_BYTES, seedOf, ZERO_REGISTER } from './row-checksum.js';

/** Not a Buffer, whose `fill` is slower. */
const page = new Uint8Array(LMDB_PAGE_BYTES);
/** `crc32c` also serves every write, and is faster if it sees only Buffers. */
const pageBuffer = Buffer.from(page.buffer);
const words = dataViewOf(page);

/**
 * Whether all rows that have their values in a leaf match their checksums. It computes one CRC for
 * the page, which the processor does several times faster than one for each row.
 *
 * A CRC is linear. In a copy of the page, each row gets its seed added to its first word, and the
 * final inversion removed from its checksum. A sound row then leads from a register of zero to zero,
 * and so do the cleared bytes between the rows. A damaged row leaves a remainder.
 */
export function hasSoundRows(bucket: Bucket, leaf: LeafCursor): boolean {
  writeBytes(page, 0, leaf.page.bytes);
  let first = LMDB_PAGE_BYTES;
  for (let row = 0; row < leaf.rows; row++) {
    const offset = PAGE_HEADER_BYTES + words.getUint16(PAGE_HEADER_BYTES + 2 * row, true);
    if (offset < PAGE_HEADER_BYTES + 2 * leaf.rows) return false;
    const keyAt = offset + NODE_HEADER_BYTES;
    const keyBytes = words.getUint16(offset + 6, true);
    const isLarge = words.getUint16(offset + 4, true) !== 0;
    const valueBytes = isLarge ? OVERFLOW_RECORD_BYTES : words.getUint32(offset, true);
    const end = keyAt + keyBytes + valueBytes;
    if (valueBytes < CHECKSUM_BYTES || end > LMDB_PAGE_BYTES) return false;
    first = Math.min(first, offset);
    words.setFloat64(offset, 0);
    if (end % 2 === 1) page[end] = 0;
    if (isLarge) {
      page.fill(0, keyAt, end);
      continue;
    }
    words.setInt32(keyAt, words.getInt32(keyAt, true) ^ ~seedOf(bucket, keyBytes), true);
    words.setInt32(end - CHECKSUM_BYTES, ~words.getInt32(end - CHECKSUM_BYTES));
  }
  page.fill(0, 0, first);
  return crc32c(pageBuffer, ZERO_REGISTER) === ZERO_REGISTER;
}

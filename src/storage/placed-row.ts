import { EMPTY_BYTES } from '../base/bytes.js';

/** A scan pauses after this many bytes of rows, so that its caller can pass on what it has found. */
export const SCAN_STEP_BYTES = 256 * 1024;

/**
 * A row of a database, in the memory into which its page was read. A scan moves one such object from
 * row to row, because a file can have millions. So it is valid only during the call that gets it.
 */
export class PlacedRow {
  /** The row's key is `keyBytes[keyStart, keyEnd)`. */
  keyBytes: Buffer = EMPTY_BYTES;
  keyStart = 0;
  keyEnd = 0;
  /** The row's value is `bytes[start, end)`. */
  bytes: Buffer = EMPTY_BYTES;
  start = 0;
  end = 0;
  /** Where the value begins in the file. */
  position = 0;
}

import { writeBytes } from './bytes.js';

/*
 * A large request becomes a log entry by adding a few bytes on both sides. If its buffer has unused
 * margins, that needs no copy. Each copy of a large value brings the next full garbage collection
 * closer.
 */

/** Size of each margin. */
const MARGIN_BYTES = 256;
/** Smaller buffers get no margins, because copying them is cheap. */
const MIN_BYTES = 64 * 1024;

/** The buffers whose margins are still unused. */
const unused = new WeakSet<Uint8Array>();

/** Like `Buffer.allocUnsafe`. A large buffer gets margins for {@link widen}. */
export function allocateWithMargins(length: number): Buffer {
  if (length < MIN_BYTES) return Buffer.allocUnsafe(length);
  const bytes = Buffer.allocUnsafe(length + 2 * MARGIN_BYTES).subarray(MARGIN_BYTES, -MARGIN_BYTES);
  unused.add(bytes);
  return bytes;
}

/**
 * Returns a buffer that contains `bytes` between `before` and `after` uninitialized bytes. It shares
 * the memory of `bytes` if there are unused margins of that size, and is a copy otherwise.
 */
export function widen(bytes: Uint8Array, before: number, after: number): Buffer {
  const length = before + bytes.length + after;
  const mayFit = bytes.length >= MIN_BYTES && Math.max(before, after) <= MARGIN_BYTES;
  if (mayFit && unused.delete(bytes)) {
    return Buffer.from(bytes.buffer, bytes.byteOffset - before, length);
  }
  const copy = Buffer.allocUnsafe(length);
  writeBytes(copy, before, bytes);
  return copy;
}

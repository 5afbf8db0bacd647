import { writeBytes } from './bytes.js';
import { Slab } from './slab.js';

/*
 * A log entry consists of a request with a few bytes added before and after it. If the buffer of a
 * large request has margins (spare bytes at both ends), the entry can be built without a copy. This
 * matters because copies of large values make full garbage collections more frequent.
 */

/** Size of each margin. */
const MARGIN_BYTES = 256;
/** Buffers below this size get no margins, because copying them is cheap. */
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
 * Returns a buffer that consists of `before` uninitialized bytes, then `bytes`, then `after`
 * uninitialized bytes. If `bytes` has unused margins that are large enough, the result shares its
 * memory. Otherwise the result is a copy.
 */
export function widen(bytes: Uint8Array, before: number, after: number): Buffer {
  const length = before + bytes.length + after;
  const mayFit = bytes.length >= MIN_BYTES && Math.max(before, after) <= MARGIN_BYTES;
  if (mayFit && unused.delete(bytes)) {
    return Buffer.from(bytes.buffer, bytes.byteOffset - before, length);
  }
  const copy = allocateLasting(length);
  writeBytes(copy, before, bytes);
  return copy;
}

const POOL_BYTES = 64 * 1024;
let pool = new Slab(0);
let poolUsed = 0;

/**
 * Allocates a log entry, which stays in memory much longer than a request's other buffers. In the
 * pool of Node.js it would keep them in memory, too, and they are several times its size.
 */
function allocateLasting(length: number): Buffer {
  if (length > POOL_BYTES / 4) return Buffer.allocUnsafeSlow(length);
  if (poolUsed + length > pool.bytes.length) {
    pool = new Slab(POOL_BYTES);
    poolUsed = 0;
  }
  poolUsed += length;
  return pool.view(poolUsed - length, length);
}

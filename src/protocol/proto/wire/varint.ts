/**
 * Computes the size of protobuf varints and writes them. The write functions do not check the
 * buffer's length, and a typed array silently ignores writes past its end, so compute the length
 * with the size functions first.
 */

const TWO_POW_32 = 0x1_0000_0000;
const MIN_INT64 = -(1n << 63n);
const MAX_UINT64 = (1n << 64n) - 1n;

/** Splits a 64-bit value into two words. V8 optimizes this, but not `DataView.setBigUint64`. */
const scratch = BigUint64Array.of(1n);
const words = new Uint32Array(scratch.buffer);
/** The indexes in `words` depend on the byte order of the processor. */
const LOW = words.indexOf(1);
const HIGH = 1 - LOW;

/** Returns the length of the varint of a safe integer. A negative number takes 10 bytes. */
export function varintSize(value: number): number {
  // With a branch for each length, V8 would compile all callers again as the revisions grow.
  if ((value & 0x7fff_ffff) === value) return ((38 - Math.clz32(value | 1)) / 7) | 0;
  if (value < 0) return 10;
  let size = 5;
  for (let rest = Math.floor(value / 0x8_0000_0000); rest > 0; rest = Math.floor(rest / 0x80)) {
    size += 1;
  }
  return size;
}

/**
 * Writes a safe integer at `offset` and returns the offset after it. A negative number is written
 * as its 64-bit two's complement in 10 bytes.
 *
 * @throws RangeError if `value` is not a safe integer
 */
export function writeVarint(buffer: Uint8Array, offset: number, value: number): number {
  // Most values are integers of at most 31 bits, which need no floating-point arithmetic.
  if ((value & 0x7fff_ffff) === value) {
    let at = offset;
    let rest = value | 0;
    for (; rest > 0x7f; rest >>= 7) buffer[at++] = rest | 0x80;
    buffer[at] = rest;
    return at + 1;
  }
  if (!Number.isSafeInteger(value)) throw new RangeError(`not a safe integer: ${value}`);
  const high = Math.floor(value / TWO_POW_32);
  return writeVarintWords(buffer, offset, value - high * TWO_POW_32, high);
}

/**
 * Returns the length of the varint of a signed or unsigned 64-bit integer.
 *
 * @throws RangeError if `value` needs more than 64 bits
 */
export function bigintVarintSize(value: bigint): number {
  splitWords(value);
  const high = words[HIGH] as number;
  if (high === 0) return varintSize(words[LOW] as number);
  return Math.ceil((64 - Math.clz32(high)) / 7);
}

/**
 * Writes a signed or unsigned 64-bit integer at `offset` and returns the offset after it.
 *
 * @throws RangeError if `value` needs more than 64 bits
 */
export function writeBigintVarint(buffer: Uint8Array, offset: number, value: bigint): number {
  splitWords(value);
  return writeVarintWords(buffer, offset, words[LOW] as number, words[HIGH] as number);
}

/** Stores a 64-bit value in `scratch`. */
function splitWords(value: bigint): void {
  if (value < MIN_INT64 || value > MAX_UINT64) throw new RangeError(`more than 64 bits: ${value}`);
  scratch[0] = value;
}

/** Writes a 64-bit integer, given as two 32-bit words, as a varint. */
function writeVarintWords(buffer: Uint8Array, start: number, low: number, high: number): number {
  let offset = start;
  let lo = low >>> 0;
  let hi = high >>> 0;
  while (hi !== 0 || lo > 0x7f) {
    buffer[offset++] = (lo & 0x7f) | 0x80;
    lo = ((lo >>> 7) | (hi << 25)) >>> 0;
    hi >>>= 7;
  }
  buffer[offset++] = lo;
  return offset;
}

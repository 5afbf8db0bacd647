/**
 * A key as a string with one Latin-1 character per byte, so that the strings sort in byte order.
 * The in-memory indexes use this form, because strings can be keys of a Map.
 */
export type KeyText = string;

export function keyText(bytes: Uint8Array): KeyText {
  return (asBuffer(bytes) as Latin1Buffer).latin1Slice();
}

/** Returns the text form of the key `bytes[start, end)`. */
export function keyTextOf(bytes: Buffer, start: number, end: number): KeyText {
  return (bytes as Latin1Buffer).latin1Slice(start, end);
}

/** Returns the text form of a key that may already be in text form. */
export function asKeyText(key: Uint8Array | KeyText): KeyText {
  return typeof key === 'string' ? key : keyText(key);
}

export function keyBytes(text: KeyText): Buffer {
  return Buffer.from(text, 'latin1');
}

/** Writes a key into a buffer that is large enough, and returns the length of the key. */
export function writeKeyText(target: Buffer, text: KeyText, offset: number): number {
  const { length } = text;
  if (length > SHORT_BYTES) return (target as Latin1Buffer).latin1Write(text, offset);
  for (let at = 0; at < length; at++) target[offset + at] = text.charCodeAt(at);
  return length;
}

/**
 * Buffer methods that are missing from Node's type declarations. They are faster than `write` and
 * `toString`.
 */
interface Latin1Buffer extends Buffer {
  latin1Write(text: string, offset: number): number;
  latin1Slice(start?: number, end?: number): string;
}

/** Up to this length, copying bytes one by one is faster than a call into Node.js. */
const SHORT_BYTES = 32;

/** Up to this length, copying bytes one by one is faster than a call of `set`. */
const TINY_BYTES = 8;

const { set } = Uint8Array.prototype;

/**
 * Copies `source` into a buffer that has room for it, and returns the offset after the bytes. This
 * is faster than `target.set`, for which V8 would look up the method at every call.
 */
export function writeBytes(target: Uint8Array, offset: number, source: Uint8Array): number {
  const { length } = source;
  if (length > TINY_BYTES) set.call(target, source, offset);
  else for (let at = 0; at < length; at++) target[offset + at] = source[at] as number;
  return offset + length;
}

/**
 * Like the Buffer methods, for offsets that are known to be valid. Their checks take five calls,
 * which V8 removes only after thousands of requests.
 */
export function uint32BeAt(bytes: Uint8Array, at: number): number {
  const low =
    ((bytes[at + 1] as number) << 16) |
    ((bytes[at + 2] as number) << 8) |
    (bytes[at + 3] as number);
  return (bytes[at] as number) * 0x100_0000 + low;
}

/** Writes the low 32 bits of `value`; see {@link uint32BeAt}. */
export function setUint32Be(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value >> 24;
  bytes[at + 1] = value >> 16;
  bytes[at + 2] = value >> 8;
  bytes[at + 3] = value;
}

export function setUint32Le(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >> 8;
  bytes[at + 2] = value >> 16;
  bytes[at + 3] = value >> 24;
}

type ViewConstructor = new (memory: ArrayBufferLike, offset: number, length: number) => Buffer;

/**
 * Creates a Buffer that shares `memory`. This is the constructor that `subarray` calls. A caller
 * that keeps the ArrayBuffer can create views without reading the slow `buffer` property each time.
 */
export const BufferView: ViewConstructor = Reflect.get(Buffer, Symbol.species);

/** Returns a copy of `bytes[start, end)`. The range must lie within `bytes`. */
export function copyOf(bytes: Uint8Array, start: number, end: number): Buffer {
  const copy = Buffer.allocUnsafe(end - start);
  if (end - start > SHORT_BYTES)
    writeBytes(copy, 0, new BufferView(bytes.buffer, bytes.byteOffset + start, end - start));
  else for (let at = start; at < end; at++) copy[at - start] = bytes[at] as number;
  return copy;
}

/** Compares two keys. For short keys a native call would be slower. */
export function compareBytes(
  one: Uint8Array,
  oneStart: number,
  oneEnd: number,
  other: Uint8Array,
  otherStart: number,
  otherEnd: number,
): number {
  const shared = Math.min(oneEnd - oneStart, otherEnd - otherStart);
  for (let at = 0; at < shared; at++) {
    const difference = (one[oneStart + at] as number) - (other[otherStart + at] as number);
    if (difference !== 0) return difference;
  }
  return oneEnd - oneStart - (otherEnd - otherStart);
}

/** Returns a Buffer that shares the memory of `bytes`. */
export function asBuffer(bytes: Uint8Array): Buffer {
  return Buffer.isBuffer(bytes)
    ? bytes
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Returns a DataView of the same bytes. */
export function dataViewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

export const EMPTY_BYTES: Buffer = Buffer.alloc(0);

export function startsWith(bytes: Buffer, start: Buffer): boolean {
  return bytes.subarray(0, start.length).equals(start);
}

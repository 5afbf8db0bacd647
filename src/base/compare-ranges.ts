/** Up to this many bytes, comparing in JavaScript is faster than calling native code. */
const LOOKED_AT_BYTES = 32;

/**
 * Compares `bytes[a, aEnd)` with `bytes[b, bEnd)` in byte order. Returns a negative number if the
 * first range sorts before the second one, and 0 if they are equal.
 */
export function compareRanges(
  bytes: Buffer,
  a: number,
  aEnd: number,
  b: number,
  bEnd: number,
): number {
  const shared = Math.min(aEnd - a, bEnd - b);
  const compared = Math.min(shared, LOOKED_AT_BYTES);
  for (let index = 0; index < compared; index++) {
    const difference = (bytes[a + index] as number) - (bytes[b + index] as number);
    if (difference !== 0) return difference;
  }
  if (shared === compared) return aEnd - a - (bEnd - b);
  return bytes.compare(bytes, b + compared, bEnd, a + compared, aEnd);
}

/** Like {@link compareRanges}, for `bytes[start, end)` and all of `other`. */
export function compareWith(bytes: Buffer, start: number, end: number, other: Buffer): number {
  const shared = Math.min(end - start, other.length);
  if (shared > LOOKED_AT_BYTES) return compareAcross(bytes, start, end, other, 0, other.length);
  for (let index = 0; index < shared; index++) {
    const difference = (bytes[start + index] as number) - (other[index] as number);
    if (difference !== 0) return difference;
  }
  return end - start - other.length;
}

/**
 * Like {@link compareRanges}, for ranges of two buffers, in native code. The longer buffer is asked,
 * because Deno checks the ends of both ranges against its length.
 */
export function compareAcross(
  bytes: Buffer,
  start: number,
  end: number,
  other: Buffer,
  otherStart: number,
  otherEnd: number,
): number {
  return otherEnd <= bytes.length
    ? bytes.compare(other, otherStart, otherEnd, start, end)
    : 0 - other.compare(bytes, start, end, otherStart, otherEnd);
}

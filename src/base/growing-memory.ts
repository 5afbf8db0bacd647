/**
 * Factor by which a buffer grows when it is copied. The operating system allocates physical memory
 * only for pages that are written, so a much larger buffer costs less than copying several times.
 */
const GROWTH = 16;
/** Buffers of this size or more grow in place, because copying them would block the event loop. */
const IN_PLACE_BYTES = 16 * 1024 * 1024;

/**
 * Returns a buffer of at least `needed` bytes that starts with the contents of `memory`. The result
 * may be `memory` itself. The added bytes are not initialized.
 *
 * @param most the size that the buffer will never exceed. This much address space may be reserved.
 * @throws RangeError if `needed` exceeds `most`
 */
export function grown(memory: ArrayBufferLike, needed: number, most: number): ArrayBuffer {
  if (needed > most) throw new RangeError(`a buffer cannot grow beyond ${most} bytes`);
  if (memory instanceof ArrayBuffer && memory.resizable) {
    memory.resize(Math.min(most, Math.max(needed, 2 * memory.byteLength)));
    return memory;
  }
  const size = Math.min(most, Math.max(needed, GROWTH * memory.byteLength));
  const larger =
    size >= IN_PLACE_BYTES
      ? new ArrayBuffer(size, { maxByteLength: most })
      : (Buffer.allocUnsafeSlow(size).buffer as ArrayBuffer);
  new Uint8Array(larger).set(new Uint8Array(memory));
  return larger;
}

import type { MessageCutter } from '../transport/message-decoder.js';

const PART_BYTES = 512 * 1024;
/** Tags in an encoded WatchResponse. */
const HEADER = 0x0a;
const EVENT = 0x5a;
const IS_FRAGMENT = Buffer.of(0x38, 1);
const VARINT = 0;
const DELIMITED = 2;

/**
 * Cuts an encoded WatchResponse into fragments while it arrives. etcd sends a thousand old
 * revisions at once, whatever their size. It would cut them on request, but in a time that grows
 * with the square of the number of events.
 */
export const cutResponse: MessageCutter = (take) => {
  /** The fields before the first event, which each fragment repeats. */
  let head: Buffer | undefined;
  let chunks: Buffer[] = [];
  let missing = PART_BYTES;
  return (chunk, isLast) => {
    chunks.push(chunk);
    missing -= chunk.length;
    if (!isLast && missing > 0) return;
    const bytes = Buffer.concat(chunks);
    if (isLast) return take(bytes);
    // The last event is kept, because a response without events would report progress.
    const [first = 0, ...later] = bytes[0] === HEADER ? eventOffsets(bytes) : [];
    const end = later.at(-1);
    if (end === undefined) {
      [chunks, missing] = [[bytes], bytes.length];
      return;
    }
    head ??= Buffer.from(bytes.subarray(0, first));
    [chunks, missing] = [[head, Buffer.from(bytes.subarray(end))], PART_BYTES];
    // The tag and the length of that event, which has been copied, make room for the mark.
    take(bytes.subarray(0, end + IS_FRAGMENT.copy(bytes, end)));
  };
};

/** Returns where the events begin in the start of a response. */
function eventOffsets(bytes: Buffer): number[] {
  const offsets: number[] = [];
  let at = 0;
  const varint = (): number => {
    for (let value = 0, scale = 1; ; scale *= 0x80) {
      const byte = bytes[at++] ?? 0;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) return value;
    }
  };
  while (at + IS_FRAGMENT.length <= bytes.length) {
    if (bytes[at] === EVENT) offsets.push(at);
    const [type, length] = [varint() % 8, varint()];
    if (type === DELIMITED) at += length;
    else if (type !== VARINT) break;
  }
  return offsets;
}

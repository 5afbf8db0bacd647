import { dataViewOf } from '../../../base/bytes.js';
import type { RequestHead } from './request-head.js';

/** Number of cached blocks per connection; must be a power of two. */
const SLOTS = 64;
/** Maximum size of a cached block, bytes. */
export const MAX_BLOCK_BYTES = 512;
/** A shorter chunk has so few blocks that a DataView would cost more than it saves. */
const WORDS_FROM_BYTES = 1024;

interface Slot {
  readonly block: DataView;
  readonly length: number;
  readonly head: RequestHead;
  /**
   * Version of the decoder's dynamic table for which this entry is valid, or -1 for any version.
   */
  readonly tableVersion: number;
}

/** Caches decoded header blocks. Clients repeat the same few blocks, so most need no decoding. */
export class HeadCache {
  readonly #slots: (Slot | undefined)[] = [];
  /** The slot that was found last. Consecutive requests often have the same block. */
  #last: Slot | undefined;

  find(bytes: Buffer, start: number, end: number, tableVersion: number): RequestHead | undefined {
    if (!isBlock(this.#last, bytes, start, end)) {
      const slot = this.#slots[slotOf(bytes, start, end)];
      if (!isBlock(slot, bytes, start, end)) return undefined;
      this.#last = slot;
    }
    const { head, tableVersion: needed } = this.#last as Slot;
    return needed === -1 || needed === tableVersion ? head : undefined;
  }

  /** Adds a block. The block must not change the dynamic table. */
  keep(bytes: Buffer, start: number, end: number, head: RequestHead, tableVersion: number): void {
    if (end - start > MAX_BLOCK_BYTES) return;
    // A Buffer from the pool would keep the whole pool in memory as long as the connection lasts.
    const block = dataViewOf(new Uint8Array(bytes.subarray(start, end)));
    this.#last = { block, length: end - start, head, tableVersion };
    this.#slots[slotOf(bytes, start, end)] = this.#last;
  }
}

/**
 * The most recently compared chunk and its DataView, cached because a chunk may have many blocks.
 */
let chunk: Buffer | undefined;
let chunkView: DataView;

/** Compares four bytes at a time, which is faster than a call of `Buffer.compare`. */
function isBlock(slot: Slot | undefined, bytes: Buffer, start: number, end: number): slot is Slot {
  if (slot?.length !== end - start) return false;
  const { block, length } = slot;
  let at = 0;
  if (bytes.length >= WORDS_FROM_BYTES) {
    if (bytes !== chunk) {
      chunk = bytes;
      chunkView = dataViewOf(bytes);
    }
    const view = chunkView;
    for (; at + 4 <= length; at += 4) {
      if (block.getInt32(at, true) !== view.getInt32(start + at, true)) return false;
    }
  }
  for (; at < length; at++) if (block.getUint8(at) !== bytes[start + at]) return false;
  return true;
}

function slotOf(bytes: Buffer, start: number, end: number): number {
  let hash = end - start;
  for (let position = start; position < end; position++) {
    hash = (Math.imul(hash, 31) + (bytes[position] ?? 0)) | 0;
  }
  return (hash ^ (hash >>> 16)) & (SLOTS - 1);
}

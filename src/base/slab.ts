import { BufferView, dataViewOf } from './bytes.js';

/** A large buffer that holds many small values. Its bytes are not initialized. */
export class Slab {
  readonly bytes: Buffer;
  /** A view of `bytes`. */
  readonly words: DataView;
  readonly #memory: ArrayBufferLike;

  constructor(size: number) {
    this.bytes = Buffer.allocUnsafeSlow(size);
    this.words = dataViewOf(this.bytes);
    this.#memory = this.bytes.buffer;
  }

  /** Returns `length` bytes from `start` on without copying them. Faster than `subarray`. */
  view(start: number, length: number): Buffer {
    return new BufferView(this.#memory, this.bytes.byteOffset + start, length);
  }
}

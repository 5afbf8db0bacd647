import { RaftInvariantError } from '../errors.js';

/**
 * Tracks the append messages that a follower has not acknowledged yet. A ring buffer holds the last
 * index and the size of each message. The buffer grows when needed, up to `capacity`.
 */
export class Inflights {
  readonly capacity: number;
  /**
   * Total size in bytes at which no further message is accepted. The last accepted message may push
   * the total above this limit. Infinity means no limit.
   */
  readonly maxBytes: number;
  #start = 0;
  #count = 0;
  #bytes = 0;
  #indexes: number[] = [];
  #sizes: number[] = [];

  constructor(capacity: number, maxBytes: number) {
    this.capacity = capacity;
    this.maxBytes = maxBytes;
  }

  get count(): number {
    return this.#count;
  }

  get full(): boolean {
    return this.#count === this.capacity || this.#bytes >= this.maxBytes;
  }

  /** Records a sent message. `index` is the index of its last entry. */
  add(index: number, bytes: number): void {
    if (this.full) throw new RaftInvariantError('cannot add into a Full inflights');
    if (this.#count === this.#indexes.length) this.#grow();
    const position = (this.#start + this.#count) % this.#indexes.length;
    this.#indexes[position] = index;
    this.#sizes[position] = bytes;
    this.#count++;
    this.#bytes += bytes;
  }

  /** Removes the messages whose last entry is at or before `index`. */
  freeThrough(index: number): void {
    while (this.#count > 0) {
      const first = this.#indexes[this.#start] ?? 0;
      if (first > index) break;
      this.#bytes -= this.#sizes[this.#start] ?? 0;
      this.#start = (this.#start + 1) % this.#indexes.length;
      this.#count--;
    }
    if (this.#count === 0) this.#start = 0;
  }

  reset(): void {
    this.#start = 0;
    this.#count = 0;
    this.#bytes = 0;
  }

  #grow(): void {
    const size = Math.min(this.capacity, Math.max(8, this.#indexes.length * 2));
    const unroll = (ring: readonly number[]): number[] => [
      ...ring.slice(this.#start),
      ...ring.slice(0, this.#start),
      ...new Array<number>(size - ring.length).fill(0),
    ];
    this.#indexes = unroll(this.#indexes);
    this.#sizes = unroll(this.#sizes);
    this.#start = 0;
  }
}

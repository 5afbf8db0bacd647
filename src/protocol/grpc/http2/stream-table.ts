import type { Http2Stream } from './http2-stream.js';

const FIRST_SLOTS = 16;
/** Maximum number of array slots. A stream whose slot is taken is stored in a Map. */
const MAX_SLOTS = 4096;

/**
 * The open streams of a connection by id. Because ids ascend, most streams get their own slot in an
 * array.
 *
 * A Map alone is too slow: when V8 grows or rehashes a Map, the discarded hash table keeps a
 * reference to the new table. Once a discarded table is promoted to the old generation, all later
 * tables and their streams are promoted too, and garbage collection takes ten times as long.
 */
export class StreamTable {
  #slots: (Http2Stream | undefined)[] = new Array(FIRST_SLOTS).fill(undefined);
  readonly #others = new Map<number, Http2Stream>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: number): Http2Stream | undefined {
    const stream = this.#slots[this.#slotOf(id)];
    if (stream?.id === id) return stream;
    return this.#others.size === 0 ? undefined : this.#others.get(id);
  }

  /** Adds a stream. The table must not already contain a stream with the same id. */
  add(stream: Http2Stream): void {
    this.#size++;
    this.#place(stream);
  }

  delete(id: number): void {
    const slot = this.#slotOf(id);
    if (this.#slots[slot]?.id === id) {
      this.#slots[slot] = undefined;
      this.#size--;
    } else if (this.#others.delete(id)) {
      this.#size--;
    }
  }

  /** Returns the streams in any order. */
  all(): Http2Stream[] {
    const streams = [...this.#others.values()];
    for (const stream of this.#slots) if (stream !== undefined) streams.push(stream);
    return streams;
  }

  clear(): void {
    this.#slots.fill(undefined);
    this.#others.clear();
    this.#size = 0;
  }

  #slotOf(id: number): number {
    return (id >>> 1) & (this.#slots.length - 1);
  }

  #place(stream: Http2Stream): void {
    const slot = this.#slotOf(stream.id);
    if (this.#slots[slot] === undefined) {
      this.#slots[slot] = stream;
    } else if (2 * this.#size > this.#slots.length && this.#slots.length < MAX_SLOTS) {
      this.#grow();
      this.#place(stream);
    } else {
      this.#others.set(stream.id, stream);
    }
  }

  #grow(): void {
    const streams = this.all();
    this.#slots = new Array(2 * this.#slots.length).fill(undefined);
    this.#others.clear();
    for (const stream of streams) {
      const slot = this.#slotOf(stream.id);
      if (this.#slots[slot] === undefined) this.#slots[slot] = stream;
      else this.#others.set(stream.id, stream);
    }
  }
}

import { compareBytes, copyOf, type KeyText } from '../../base/bytes.js';
import { compareRanges } from '../../base/compare-ranges.js';
import { DistinctEstimate } from '../../base/distinct-estimate.js';
import { grown } from '../../base/growing-memory.js';
import type { Steps } from '../../base/steps.js';
import { KeySlots } from './key-slots.js';

/** A batch should be sorted when it has this many keys, or when they add up to this many bytes. */
const FULL_KEYS = 2 ** 25;
const FULL_BYTES = 10 ** 9;
/**
 * Smaller limits that apply in two cases. If each key occurs more than {@link MAX_REPEATS} times on
 * average, the batch takes more memory than the index, which stores a key only once. If the keys
 * have more than {@link MAX_AVERAGE_BYTES} on average, the steps of the sort take too long.
 */
const LOW_FULL_KEYS = 2 ** 20;
const LOW_FULL_BYTES = 64 * 1024 * 1024;
const MAX_REPEATS = 3;
const MAX_AVERAGE_BYTES = 256;
/** A batch that is not sorted in time may exceed the limits above by this factor. */
const MAX_EXCESS = 2;
const FIRST_KEYS = 1024;
const FIRST_BYTES = 16 * 1024;
/** Maximum size of the key buffer. The last key of a batch may exceed the limits above. */
const MAX_BYTES = 2 ** 32;

/**
 * Maximum size of a group that is sorted in one step. A larger group would take too long, so it is
 * first partitioned by the next byte of its keys.
 */
const MAX_SORTED = 2 ** 16;
/** For groups of up to this many keys, insertion sort is faster. */
const FEW_KEYS = 24;
/** A step ends after this many keys. */
const STEP_KEYS = 2 ** 16;

/**
 * To sort a group, each key is encoded as a 64-bit number. The upper 40 bits are the next five
 * bytes of the key. The next 3 bits say how many of these bytes exist: 0 to 5, or 6 if the key has
 * more. The lower 21 bits are the index of the key in the group, so equal keys keep their order.
 */
const WORD_BYTES = 5;
const HAS_MORE = 6;
const INDEX_BITS = 21;
const INDEX_MASK = 2 ** INDEX_BITS - 1;

/**
 * The keys from index `from` to `to` in the current order. They share their first `depth` bytes.
 */
interface Group {
  readonly from: number;
  readonly to: number;
  readonly depth: number;
}

/** Collects keys and sorts them without creating an object for each. */
export class KeyBatch {
  #bytes: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  /** For each position, the offset in `#bytes` at which its key ends and the next key begins. */
  #ends: Uint32Array = new Uint32Array(FIRST_KEYS);
  #count = 0;
  readonly #distinct = new DistinctEstimate();
  /** The positions of the keys in the current order. */
  #order = new Uint32Array(0);
  /** One bit for each index of the sorted order; see {@link repeatsAt}. */
  #repeats = new Uint8Array(0);
  /**
   * The 64-bit numbers by which a group is sorted. `#halves` views the same memory as 32-bit
   * halves, with the lower half first.
   */
  #words = new BigUint64Array(0);
  #halves = new Uint32Array(0);
  /** The positions of the keys of a group before it is sorted. */
  #unsorted = new Uint32Array(0);

  get count(): number {
    return this.#count;
  }

  /** Whether the batch should be sorted and emptied before more keys are added. */
  get isFull(): boolean {
    return this.#reachesLimits(1);
  }

  /** Whether the batch can take no more keys. */
  get isOverfull(): boolean {
    return this.#reachesLimits(MAX_EXCESS);
  }

  #reachesLimits(factor: number): boolean {
    const count = this.#count;
    const bytes = this.#end();
    if (count < factor * LOW_FULL_KEYS && bytes < factor * LOW_FULL_BYTES) return false;
    if (count >= factor * FULL_KEYS || bytes >= factor * FULL_BYTES) return true;
    if (bytes > factor * MAX_AVERAGE_BYTES * count) return true;
    return count > factor * MAX_REPEATS * this.#distinct.count;
  }

  /** Adds the key `source[start, end)`. */
  add(source: Uint8Array, start: number, end: number): void {
    const at = this.#end();
    const next = at + end - start;
    if (next > this.#bytes.length || this.#count === this.#ends.length) this.#grow(next);
    const bytes = this.#bytes;
    for (let from = start, to = at; from < end; from++) bytes[to++] = source[from] as number;
    this.#distinct.add(KeySlots.hash(source, start, end));
    this.#ends[this.#count++] = next;
  }

  keyAt(position: number): KeyText {
    return this.#bytes.toString('latin1', this.#startOf(position), this.#ends[position]);
  }

  copyAt(position: number): Buffer {
    return copyOf(this.#bytes, this.#startOf(position), this.#ends[position] as number);
  }

  hashAt(position: number): number {
    return KeySlots.hash(this.#bytes, this.#startOf(position), this.#ends[position] as number);
  }

  /** Whether the key at a position is `other[start, end)`. */
  isAt(position: number, other: Uint8Array, start: number, end: number): boolean {
    let at = this.#ends[position] as number;
    if (at - this.#startOf(position) !== end - start) return false;
    const bytes = this.#bytes;
    // Compare backwards, because neighbouring keys usually differ in their last bytes.
    for (let otherAt = end; otherAt > start;) if (bytes[--at] !== other[--otherAt]) return false;
    return true;
  }

  /** Returns a negative number if the key at a position sorts before `other`. */
  compareAt(position: number, other: Uint8Array): number {
    const end = this.#ends[position] as number;
    return compareBytes(this.#bytes, this.#startOf(position), end, other, 0, other.length);
  }

  /** Whether the key at an index of the sorted order equals the one before it. */
  repeatsAt(index: number): boolean {
    return ((this.#repeats[index >>> 3] as number) & (1 << (index & 7))) !== 0;
  }

  #markRepeats(from: number, to: number): void {
    for (let at = from; at < to; at++) (this.#repeats[at >>> 3] as number) |= 1 << (at & 7);
  }

  #areEqual(one: number, other: number): boolean {
    return this.isAt(one, this.#bytes, this.#startOf(other), this.#ends[other] as number);
  }

  /**
   * Sorts the keys by byte order in short steps, and returns their positions in sorted order. Equal
   * keys keep the order in which they were added.
   */
  *sorted(): Steps<Uint32Array> {
    const count = this.#count;
    const order = new Uint32Array(count);
    this.#order = order;
    this.#repeats = new Uint8Array(Math.ceil(count / 8));
    yield* inParts(0, count, (from, to) => {
      for (let position = from; position < to; position++) order[position] = position;
    });
    this.#words = new BigUint64Array(Math.min(count, MAX_SORTED));
    this.#halves = new Uint32Array(this.#words.buffer);
    this.#unsorted = new Uint32Array(this.#words.length);
    const groups: Group[] = [{ from: 0, to: count, depth: 0 }];
    let done = 0;
    for (let group = groups.pop(); group !== undefined; group = groups.pop()) {
      const { from, to } = group;
      if (to - from > MAX_SORTED) {
        yield;
        yield* this.#divide(group, groups);
      } else {
        const depth = this.#sharedLength(group, from, to, this.#lengthAt(from));
        this.#sort({ from, to, depth }, groups);
      }
      done += to - from;
      if (done < STEP_KEYS) continue;
      done = 0;
      yield;
    }
    return this.#order;
  }

  #end(): number {
    return this.#startOf(this.#count);
  }

  #startOf(position: number): number {
    return position === 0 ? 0 : (this.#ends[position - 1] as number);
  }

  /** Returns the length of the key at an index of the current order. */
  #lengthAt(index: number): number {
    const position = this.#order[index] as number;
    return (this.#ends[position] as number) - this.#startOf(position);
  }

  /**
   * Returns how many bytes the keys from index `from` to `to` share with the first key of their
   * group. The result is capped at `most`.
   */
  #sharedLength(group: Group, from: number, to: number, most: number): number {
    const bytes = this.#bytes;
    const order = this.#order;
    const { depth } = group;
    const start = this.#startOf(order[group.from] as number);
    let shared = most;
    for (let index = from; index < to && shared > depth; index++) {
      const position = order[index] as number;
      const other = this.#startOf(position);
      shared = Math.min(shared, (this.#ends[position] as number) - other);
      let same = depth;
      while (same < shared && bytes[start + same] === bytes[other + same]) same++;
      shared = same;
    }
    return shared;
  }

  /**
   * Partitions a group by the first byte after the common prefix. Keys that end before that byte
   * come first.
   */
  *#divide(group: Group, groups: Group[]): Steps<void> {
    const { from, to } = group;
    const order = this.#order;
    let depth = this.#lengthAt(from);
    yield* inParts(from, to, (start, end) => {
      depth = this.#sharedLength(group, start, end, depth);
    });
    // Store each key's partition number (its digit), because reading a byte of each key causes CPU
    // cache misses.
    const positions = new Uint32Array(to - from);
    const digits = new Uint16Array(to - from);
    const places = new Uint32Array(258);
    yield* inParts(0, to - from, (start, end) => {
      for (let index = start; index < end; index++) {
        const position = order[from + index] as number;
        const digit = this.#digit(position, depth);
        positions[index] = position;
        digits[index] = digit;
        (places[digit + 1] as number)++;
      }
    });
    const ended = from + (places[1] as number);
    yield* inParts(from + 1, ended, (start, end) => this.#markRepeats(start, end));
    places[0] = from;
    for (let digit = 1; digit < places.length; digit++) {
      const size = places[digit] as number;
      const start = places[digit - 1] as number;
      // Keys that end here are equal, and thus sorted.
      if (digit > 1 && size > 1) groups.push({ from: start, to: start + size, depth: depth + 1 });
      places[digit] = start + size;
    }
    yield* inParts(0, to - from, (start, end) => {
      for (let index = start; index < end; index++) {
        order[(places[digits[index] as number] as number)++] = positions[index] as number;
      }
    });
  }

  #digit(position: number, depth: number): number {
    const at = this.#startOf(position) + depth;
    return at < (this.#ends[position] as number) ? (this.#bytes[at] as number) + 1 : 0;
  }

  /**
   * Sorts a group by the next five bytes of its keys. Longer keys that tie on these bytes need more
   * sorting. If there are few, they are sorted immediately; otherwise they are added to `groups`.
   */
  #sort({ from, to, depth }: Group, groups: Group[]): void {
    const halves = this.#halves;
    const order = this.#order;
    const unsorted = this.#unsorted;
    const count = to - from;
    for (let index = 0; index < count; index++) {
      unsorted[index] = order[from + index] as number;
      this.#writeWord(index, order[from + index] as number, depth);
    }
    this.#words.subarray(0, count).sort();
    let first = 0;
    for (let index = 0; index < count; index++) {
      order[from + index] = unsorted[(halves[2 * index] as number) & INDEX_MASK] as number;
      const isLast =
        index + 1 === count ||
        halves[2 * index + 3] !== halves[2 * first + 1] ||
        (halves[2 * index + 2] as number) >>> INDEX_BITS !==
          (halves[2 * first] as number) >>> INDEX_BITS;
      if (!isLast) continue;
      const size = index + 1 - first;
      if (size > 1 && (((halves[2 * index] as number) >>> INDEX_BITS) & 7) === HAS_MORE) {
        const start = from + first;
        const group = { from: start, to: start + size, depth: depth + WORD_BYTES };
        if (size > FEW_KEYS) groups.push(group);
        else this.#sortFew(group);
      } else {
        this.#markRepeats(from + first + 1, from + index + 1);
      }
      first = index + 1;
    }
  }

  /**
   * Writes the 64-bit number by which a key is sorted, using the key's bytes from offset `depth`.
   */
  #writeWord(index: number, position: number, depth: number): void {
    const bytes = this.#bytes;
    const at = this.#startOf(position) + depth;
    const length = (this.#ends[position] as number) - at;
    let upper = 0;
    for (let byte = 0; byte < 4; byte++) {
      upper = (upper << 8) | (byte < length ? (bytes[at + byte] as number) : 0);
    }
    const fifth = length > 4 ? (bytes[at + 4] as number) : 0;
    this.#halves[2 * index + 1] = upper;
    this.#halves[2 * index] = (fifth << 24) | (Math.min(length, HAS_MORE) << INDEX_BITS) | index;
  }

  /** Sorts a few keys by comparing them. */
  #sortFew({ from, to, depth }: Group): void {
    const order = this.#order;
    for (let index = from + 1; index < to; index++) {
      const moved = order[index] as number;
      let place = index;
      while (place > from && this.#follows(order[place - 1] as number, moved, depth)) {
        order[place] = order[place - 1] as number;
        place--;
      }
      order[place] = moved;
    }
    for (let index = from + 1; index < to; index++) {
      const isRepeat = this.#areEqual(order[index - 1] as number, order[index] as number);
      if (isRepeat) this.#markRepeats(index, index + 1);
    }
  }

  /** Whether the key at position `one` sorts after the key at position `other`. */
  #follows(one: number, other: number, depth: number): boolean {
    const ends = this.#ends;
    const start = this.#startOf(one) + depth;
    const otherStart = this.#startOf(other) + depth;
    return (
      compareRanges(this.#bytes, start, ends[one] as number, otherStart, ends[other] as number) > 0
    );
  }

  #grow(bytes: number): void {
    if (bytes > this.#bytes.length) {
      const memory = grown(this.#bytes.buffer, bytes, MAX_BYTES);
      this.#bytes = Buffer.from(memory, 0, memory.byteLength);
    }
    if (this.#count === this.#ends.length) {
      const size = Uint32Array.BYTES_PER_ELEMENT;
      const memory = grown(
        this.#ends.buffer,
        size * (this.#count + 1),
        size * MAX_EXCESS * FULL_KEYS,
      );
      this.#ends = new Uint32Array(memory, 0, memory.byteLength / size);
    }
  }
}

/** Calls `work` for consecutive parts of the indexes from `from` to `to`, one part per step. */
function* inParts(from: number, to: number, work: (from: number, to: number) => void): Steps<void> {
  for (let start = from; start < to; start += STEP_KEYS) {
    if (start > from) yield;
    work(start, Math.min(to, start + STEP_KEYS));
  }
}

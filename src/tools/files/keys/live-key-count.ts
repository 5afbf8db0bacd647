import { compareAcross } from '../../../base/compare-ranges.js';

const FIRST_CAPACITY = 2048;
/** The table grows when its load factor exceeds this value. */
const MAX_LOAD = 0.7;
const FIRST_BYTES = 1024 * 1024;
/**
 * The factor by which the hash table's array of slots grows. A large factor means few replaced
 * arrays, which matters because the garbage collector frees them only much later.
 */
const GROWTH = 4;
/**
 * An entry of the table consists of the length of its key (4 bytes), the key's state (4 bytes), and
 * the key itself, padded to a multiple of 4 bytes.
 */
const HEADER_BYTES = 8;
/** The state of a deleted key. The state of any other key is the number of its last put plus 1. */
const DELETED = 0;
const SHORT_BYTES = 64;

export interface LiveKeyLimits {
  /** Maximum total length of the keys in memory, counting about 10 extra bytes per key. */
  readonly bytes: number;
  /** Maximum number of keys in memory. Each needs 11 to 46 bytes in addition. */
  readonly keys: number;
}

/** The default limits, which add up to 56 MiB. */
const LIVE_KEY_LIMITS: LiveKeyLimits = { bytes: 40 * 1024 * 1024, keys: 1_450_000 };

/**
 * The subset of the keys that one pass over the rows counts. A key belongs to it if the lowest
 * `bits` bits of its hash equal `value`. With 0 bits, that is all keys.
 */
interface Share {
  readonly bits: number;
  readonly value: number;
}

/**
 * Counts the keys that exist after a sequence of puts and deletions, such as the rows of a snapshot
 * for `snapshot status`. The count is exact, because the keys themselves are compared. Memory is
 * limited: keys that do not fit are counted in further passes over the same rows.
 */
export class LiveKeyCount {
  readonly #limits: LiveKeyLimits;
  /** The shares that remain to be counted. The current pass counts the last share in the list. */
  readonly #shares: Share[] = [{ bits: 0, value: 0 }];
  readonly #table: KeyTable;
  readonly #onLive: ((row: number) => void) | undefined;
  #counted = 0;
  #rows = 0;

  /**
   * @param onLive is called once for each key that exists, with the number of its last put among
   *   all puts and deletions of a pass, counted from 0
   */
  constructor(limits: LiveKeyLimits = LIVE_KEY_LIMITS, onLive?: (row: number) => void) {
    this.#limits = limits;
    this.#table = new KeyTable(limits.bytes);
    this.#onLive = onLive;
  }

  /** Counts a put of the key `bytes[start, end)`. */
  put(bytes: Buffer, start = 0, end = bytes.length): void {
    this.#set(bytes, start, end, ++this.#rows);
  }

  /** Counts a deletion of the key `bytes[start, end)`. */
  delete(bytes: Buffer, start = 0, end = bytes.length): void {
    this.#rows++;
    this.#set(bytes, start, end, DELETED);
  }

  /**
   * Ends a pass over all rows.
   * @returns the number of keys that exist; undefined if another pass is needed
   */
  endPass(): number | undefined {
    this.#table.retain((_start, _end, state) => {
      if (state !== DELETED) {
        this.#counted++;
        this.#onLive?.(state - 1);
      }
      return false;
    });
    this.#shares.pop();
    this.#rows = 0;
    return this.#shares.length === 0 ? this.#counted : undefined;
  }

  #set(key: Buffer, start: number, end: number, state: number): void {
    const hash = hashOf(key, start, end);
    if (this.#share().bits > 0 && !isInShare(hash, this.#share())) return;
    this.#table.set(key, start, end, hash, state);
    const { bytes, keys } = this.#limits;
    // Split until the table fits. Stop at a single key, or when all 32 hash bits are used up.
    while (
      (this.#table.bytes > bytes || this.#table.used > keys) &&
      this.#table.used > 1 &&
      this.#share().bits < 32
    ) {
      this.#split();
    }
  }

  #share(): Share {
    return this.#shares.at(-1) ?? { bits: 0, value: 0 };
  }

  /** Leaves half of the keys for a later pass. */
  #split(): void {
    const { bits, value } = this.#share();
    const kept = { bits: bits + 1, value };
    this.#shares.pop();
    this.#shares.push({ bits: bits + 1, value: (value | (1 << bits)) >>> 0 }, kept);
    const table = this.#table;
    table.retain((start, end) => isInShare(hashOf(table.entries, start, end), kept));
  }
}

function isInShare(hash: number, { bits, value }: Share): boolean {
  // JavaScript uses the shift count modulo 32, so a shift by 32 would do nothing.
  const mask = bits === 32 ? 0xffff_ffff : ((1 << bits) - 1) >>> 0;
  return (hash & mask) >>> 0 === value;
}

/** Returns an unsigned 32-bit hash. */
function hashOf(bytes: Uint8Array, start: number, end: number): number {
  let hash = 0x811c9dc5;
  for (let index = start; index < end; index++) {
    hash = Math.imul(hash ^ (bytes[index] as number), 0x9e3779b1);
    hash ^= hash >>> 15;
  }
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}

/**
 * An open-addressing hash table of keys and their states. The keys are stored one after another in
 * a buffer, which the garbage collector does not scan, and which all passes use again.
 */
class KeyTable {
  used = 0;
  /** Length of all entries. */
  bytes = 0;
  entries: Buffer = Buffer.allocUnsafeSlow(FIRST_BYTES);
  /** A view of `entries`. */
  #words = new Uint32Array(this.entries.buffer);
  /**
   * Two numbers for each slot: the hash of a key, and its offset in `entries` (0 if it is empty).
   */
  #slots = new Uint32Array(2 * FIRST_CAPACITY);
  readonly #expectedBytes: number;

  /**
   * @param expectedBytes the limit for the length of all entries. The caller removes keys as soon
   *   as one entry exceeds it.
   */
  constructor(expectedBytes: number) {
    this.#expectedBytes = expectedBytes;
  }

  set(bytes: Buffer, start: number, end: number, hash: number, state: number): void {
    const slots = this.#slots;
    const mask = slots.length / 2 - 1;
    let slot = firstSlot(hash, mask);
    for (; slots[2 * slot + 1] !== 0; slot = (slot + 1) & mask) {
      const at = slots[2 * slot + 1] as number;
      if (slots[2 * slot] !== hash || !this.#isAt(at, bytes, start, end)) continue;
      this.#words[at / 4 - 1] = state;
      return;
    }
    slots[2 * slot] = hash;
    slots[2 * slot + 1] = this.#append(bytes, start, end, state);
    if (++this.used > (mask + 1) * MAX_LOAD) this.#growSlots();
  }

  /** Keeps only the keys that `isKept` accepts. It is called with each key's range in `entries`. */
  retain(isKept: (start: number, end: number, state: number) => boolean): void {
    const { entries, bytes } = this;
    this.#slots.fill(0);
    this.used = 0;
    this.bytes = 0;
    for (let at = 0; at < bytes;) {
      const length = this.#words[at / 4] as number;
      const state = this.#words[at / 4 + 1] as number;
      const start = at + HEADER_BYTES;
      const end = start + length;
      // An entry moves only towards the start, so it overwrites none that is still to come.
      if (isKept(start, end, state))
        this.set(entries, start, end, hashOf(entries, start, end), state);
      at += entryBytes(length);
    }
  }

  #isAt(at: number, bytes: Buffer, start: number, end: number): boolean {
    if (this.#words[at / 4 - 2] !== end - start) return false;
    return compareAcross(this.entries, at, at + end - start, bytes, start, end) === 0;
  }

  /** Returns the offset of the key. */
  #append(bytes: Buffer, start: number, end: number, state: number): number {
    const at = this.bytes;
    this.bytes += entryBytes(end - start);
    if (this.bytes > this.entries.length) {
      // Allocate the full size at once. The part that is never written takes no physical memory.
      const entries = Buffer.allocUnsafeSlow(
        entryBytes(Math.max(this.bytes, this.#expectedBytes) + FIRST_BYTES),
      );
      this.entries.copy(entries, 0, 0, at);
      this.entries = entries;
      this.#words = new Uint32Array(entries.buffer);
    }
    this.#words[at / 4] = end - start;
    this.#words[at / 4 + 1] = state;
    copyShort(bytes, start, end, this.entries, at + HEADER_BYTES);
    return at + HEADER_BYTES;
  }

  #growSlots(): void {
    const before = this.#slots;
    const slots = new Uint32Array(GROWTH * before.length);
    const mask = slots.length / 2 - 1;
    for (let index = 0; index < before.length; index += 2) {
      if (before[index + 1] === 0) continue;
      let slot = firstSlot(before[index] as number, mask);
      while (slots[2 * slot + 1] !== 0) slot = (slot + 1) & mask;
      slots[2 * slot] = before[index] as number;
      slots[2 * slot + 1] = before[index + 1] as number;
    }
    this.#slots = slots;
  }
}

function entryBytes(keyBytes: number): number {
  return HEADER_BYTES + ((keyBytes + 3) & ~3);
}

/** Mixes the hash first, because all keys of a share have the same low bits. */
function firstSlot(hash: number, mask: number): number {
  return (Math.imul(hash, 0x9e3779b1) >>> 7) & mask;
}

/** Copies short keys byte by byte, which is faster than calling native code. */
function copyShort(source: Buffer, start: number, end: number, target: Buffer, at: number): void {
  if (end - start > SHORT_BYTES) source.copy(target, at, start, end);
  else
    for (let index = start; index < end; index++) target[at + index - start] = source[index] ?? 0;
}

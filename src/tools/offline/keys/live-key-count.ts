const FIRST_CAPACITY = 1024;
/** The table doubles in size when its load factor exceeds this value. */
const MAX_LOAD = 0.7;
const State = { empty: 0, live: 1, dead: 2 } as const;
/** Keys are stored one after another in chunks of this size. A longer key gets its own chunk. */
const CHUNK_BYTES = 2 ** 20;
const LENGTH_BYTES = 4;
const SHORT_BYTES = 64;

export interface LiveKeyLimits {
  /** Maximum total length of the keys in memory, counting 4 extra bytes per key. */
  readonly bytes: number;
  /** Maximum number of keys in memory. Each needs 20 to 40 bytes in addition to its length. */
  readonly keys: number;
}

/** The default limits, which add up to about 340 MiB. */
const LIVE_KEY_LIMITS: LiveKeyLimits = { bytes: 128 * 1024 * 1024, keys: 8_000_000 };

/**
 * A subset of the keys. A key belongs to it if the lowest `bits` bits of its hash equal `value`.
 */
interface Share {
  readonly bits: number;
  readonly value: number;
}

/**
 * Counts the keys that exist after any sequence of puts and deletions. The count is exact, because
 * the keys themselves are compared. Memory is limited: keys that do not fit are counted in further
 * passes over the same rows.
 */
export class LiveKeyCount {
  readonly #limits: LiveKeyLimits;
  /** The shares that remain to be counted. The current pass counts the last share in the list. */
  readonly #shares: Share[] = [{ bits: 0, value: 0 }];
  #table = new KeyTable();
  #counted = 0;

  constructor(limits: LiveKeyLimits = LIVE_KEY_LIMITS) {
    this.#limits = limits;
  }

  /** Counts a put of the key `bytes[start, end)`. */
  put(bytes: Buffer, start = 0, end = bytes.length): void {
    this.#set(bytes, start, end, State.live);
  }

  /** Counts a deletion of the key `bytes[start, end)`. */
  delete(bytes: Buffer, start = 0, end = bytes.length): void {
    this.#set(bytes, start, end, State.dead);
  }

  /**
   * Ends a pass over all rows.
   * @returns the number of keys that exist; undefined if another pass is needed
   */
  endPass(): number | undefined {
    this.#counted += this.#table.live;
    this.#shares.pop();
    this.#table = new KeyTable();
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
    this.#table = this.#table.filtered((hash) => isInShare(hash, kept));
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

/** An open-addressing hash table of keys and their states. */
class KeyTable {
  live = 0;
  used = 0;
  readonly #keys = new KeyChunks();
  #hashes = new Uint32Array(FIRST_CAPACITY);
  #places = new Float64Array(FIRST_CAPACITY);
  #states = new Uint8Array(FIRST_CAPACITY);

  /** Size of the stored keys, in bytes. */
  get bytes(): number {
    return this.#keys.bytes;
  }

  set(bytes: Buffer, start: number, end: number, hash: number, state: number): void {
    const slot = this.#slotOf(bytes, start, end, hash);
    const before = this.#states[slot];
    if (before === State.live) this.live--;
    if (state === State.live) this.live++;
    this.#states[slot] = state;
    if (before !== State.empty) return;
    this.#hashes[slot] = hash;
    this.#places[slot] = this.#keys.add(bytes, start, end);
    this.used++;
    if (this.used > this.#states.length * MAX_LOAD) this.#grow();
  }

  /** Returns a table with only those keys whose hash `isWanted` accepts. */
  filtered(isWanted: (hash: number) => boolean): KeyTable {
    const table = new KeyTable();
    for (let slot = 0; slot < this.#states.length; slot++) {
      const state = this.#states[slot] as number;
      const hash = this.#hashes[slot] as number;
      if (state === State.empty || !isWanted(hash)) continue;
      const key = this.#keys.at(this.#places[slot] as number);
      table.set(key, 0, key.length, hash, state);
    }
    return table;
  }

  /** Returns the slot that holds the key, or the empty slot in which the key belongs. */
  #slotOf(bytes: Buffer, start: number, end: number, hash: number): number {
    const mask = this.#states.length - 1;
    let slot = firstSlot(hash, mask);
    while (
      this.#states[slot] !== State.empty &&
      (this.#hashes[slot] !== hash ||
        !this.#keys.isAt(this.#places[slot] as number, bytes, start, end))
    ) {
      slot = (slot + 1) & mask;
    }
    return slot;
  }

  #grow(): void {
    const [hashes, places, states] = [this.#hashes, this.#places, this.#states];
    const capacity = states.length * 2;
    this.#hashes = new Uint32Array(capacity);
    this.#places = new Float64Array(capacity);
    this.#states = new Uint8Array(capacity);
    const mask = capacity - 1;
    for (let index = 0; index < states.length; index++) {
      if (states[index] === State.empty) continue;
      const hash = hashes[index] as number;
      let slot = firstSlot(hash, mask);
      while (this.#states[slot] !== State.empty) slot = (slot + 1) & mask;
      this.#hashes[slot] = hash;
      this.#places[slot] = places[index] as number;
      this.#states[slot] = states[index] as number;
    }
  }
}

/** Mixes the hash first, because all keys of a share have the same low bits. */
function firstSlot(hash: number, mask: number): number {
  return (Math.imul(hash, 0x9e3779b1) >>> 7) & mask;
}

/** Stores length-prefixed keys in large buffers that the garbage collector does not scan. */
class KeyChunks {
  bytes = 0;
  readonly #chunks: Buffer[] = [];
  #free = 0;

  /**
   * @returns the location of the key, which combines the chunk index and the offset in the chunk
   */
  add(bytes: Buffer, start: number, end: number): number {
    const needed = LENGTH_BYTES + end - start;
    this.bytes += needed;
    let chunk = this.#chunks.at(-1);
    if (chunk === undefined || this.#free + needed > chunk.length) {
      chunk = Buffer.allocUnsafeSlow(Math.max(CHUNK_BYTES, needed));
      this.#chunks.push(chunk);
      this.#free = 0;
    }
    const at = this.#free;
    chunk.writeUInt32LE(end - start, at);
    copyShort(bytes, start, end, chunk, at + LENGTH_BYTES);
    this.#free += needed;
    return (this.#chunks.length - 1) * CHUNK_BYTES + at;
  }

  at(place: number): Buffer {
    const chunk = this.#chunks[Math.floor(place / CHUNK_BYTES)];
    if (chunk === undefined) throw new Error('no key is there');
    const start = (place % CHUNK_BYTES) + LENGTH_BYTES;
    return chunk.subarray(start, start + chunk.readUInt32LE(start - LENGTH_BYTES));
  }

  isAt(place: number, bytes: Buffer, from: number, to: number): boolean {
    const chunk = this.#chunks[Math.floor(place / CHUNK_BYTES)];
    if (chunk === undefined) return false;
    const start = (place % CHUNK_BYTES) + LENGTH_BYTES;
    if (chunk.readUInt32LE(start - LENGTH_BYTES) !== to - from) return false;
    return chunk.compare(bytes, from, to, start, start + to - from) === 0;
  }
}

/** Copies short keys byte by byte, which is faster than calling native code. */
function copyShort(source: Buffer, start: number, end: number, target: Buffer, at: number): void {
  if (end - start > SHORT_BYTES) source.copy(target, at, start, end);
  else
    for (let index = start; index < end; index++) target[at + index - start] = source[index] ?? 0;
}

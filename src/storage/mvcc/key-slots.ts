/** A slot has 4 bytes for the hash, 4 unused bytes, and 8 bytes for the position. */
const SLOT_BYTES = 16;
/**
 * Number of consecutive slots that can hold the entry for a given hash. Every slot begins such a
 * window (linear probing), so the table has that many further slots at its end.
 */
const WAYS = 16;
const FIRST_SLOTS = 1024;
/** Growing beyond this number of slots would block the event loop for too long. */
const MAX_SLOTS = 2 ** 21;

/**
 * Maps hashes of keys to positions in a {@link RowCache}. It is a cache of limited size: an entry
 * may disappear.
 */
export class KeySlots {
  /** The table does not grow beyond this size, in bytes. */
  maxBytes: number = MAX_SLOTS * SLOT_BYTES;
  #count = FIRST_SLOTS;
  /** The hashes, at every fourth index. */
  #hashes = newTable(FIRST_SLOTS);
  /** The positions in the same memory, at every second index; 0 in an empty slot. */
  #positions = new Float64Array(this.#hashes.buffer);
  #used = 0;

  /** Returns a hash of `bytes[start, end)`. */
  static hash(bytes: Uint8Array, start: number, end: number): number {
    let hash = end - start;
    let at = start;
    for (; at + 4 <= end; at += 4) {
      const word =
        (bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24);
      hash = Math.imul(hash ^ word, 0x9e3779b1);
      hash ^= hash >>> 15;
    }
    for (; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x85ebca6b);
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
    return hash ^ (hash >>> 16);
  }

  /** Returns the slot with this hash, or -1. */
  find(hash: number): number {
    const hashes = this.#hashes;
    const start = this.#startOf(hash);
    for (let slot = start; slot < start + WAYS; slot++) {
      // Entries are replaced but never removed, so none follows an empty slot.
      if (this.position(slot) === 0) break;
      if (hashes[4 * slot] === hash) return slot;
    }
    return -1;
  }

  position(slot: number): number {
    return this.#positions[2 * slot + 1] as number;
  }

  /**
   * Adds an entry. It replaces an existing entry with the same hash. Otherwise, if no slot is free,
   * it replaces the entry with the lowest position.
   */
  set(hash: number, position: number): void {
    if (2 * this.#used > this.#count && this.#mayGrow()) this.#grow();
    const start = this.#startOf(hash);
    let chosen = this.find(hash);
    if (chosen === -1) {
      chosen = start;
      for (let slot = start + 1; slot < start + WAYS && this.position(chosen) !== 0; slot++) {
        if (this.position(slot) < this.position(chosen)) chosen = slot;
      }
    }
    if (this.position(chosen) === 0) this.#used++;
    this.#hashes[4 * chosen] = hash;
    this.#positions[2 * chosen + 1] = position;
  }

  /** Changes the position of an entry, if the table has an entry with this hash and position. */
  replace(hash: number, position: number, replacement: number): void {
    const slot = this.find(hash);
    if (slot !== -1 && this.position(slot) === position)
      this.#positions[2 * slot + 1] = replacement;
  }

  #mayGrow(): boolean {
    return 2 * this.#count <= Math.min(MAX_SLOTS, this.maxBytes / SLOT_BYTES);
  }

  #startOf(hash: number): number {
    return hash & (this.#count - 1);
  }

  /** Doubles the number of slots. */
  #grow(): void {
    const hashes = this.#hashes;
    const positions = this.#positions;
    const count = this.#count;
    this.#count = 2 * count;
    this.#hashes = newTable(this.#count);
    this.#positions = new Float64Array(this.#hashes.buffer);
    this.#used = 0;
    for (let slot = 0; slot < count + WAYS; slot++) {
      const position = positions[2 * slot + 1] as number;
      if (position !== 0) this.set(hashes[4 * slot] as number, position);
    }
  }
}

function newTable(slots: number): Int32Array {
  return new Int32Array(((slots + WAYS) * SLOT_BYTES) / 4);
}

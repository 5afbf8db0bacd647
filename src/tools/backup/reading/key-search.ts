import { EMPTY_BYTES, type KeyText, keyBytes } from '../../../base/bytes.js';
import { isWithin, type RangeBounds } from '../../../base/range-bounds.js';
import { keyOf, PlainKeyValue } from '../../../protocol/proto/hot/key-value.js';
import { isTombstoneKey, mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { RowFile } from './row-file.js';

/**
 * A key that is searched for. The last row that has been seen of it is the encoded KeyValue in
 * `bytes[start, end)`. That range is empty if the row is a deletion.
 */
interface Wanted {
  readonly key: KeyText;
  readonly name: Buffer;
  /** Another key with the same hash. */
  readonly other: Wanted | undefined;
  /** Undefined if no row has been seen since the last call of `keep`. */
  bytes: Buffer | undefined;
  start: number;
  end: number;
  revision: number;
}

/**
 * Finds the last row of each wanted key in a full backup or a file of stored changes.
 * `chain-rows.ts` uses it to find the values that later changes have replaced. A backup may have a
 * million rows, of which a few are wanted. So keys are compared as bytes through a hash table, and
 * no string or object is made for the other rows.
 */
export class KeySearch {
  /** The wanted keys. Undefined if every key is wanted. */
  readonly #keys: Set<KeyText> | undefined;
  readonly #byHash = new Map<number, Wanted>();
  readonly #plain = new PlainKeyValue();
  readonly #found: Wanted[] = [];

  constructor(keys?: Iterable<KeyText>) {
    this.#keys = keys && new Set(keys);
    for (const key of this.#keys ?? []) this.#want(key);
  }

  /** Adds keys to the search. They are not found in the rows that have already been seen. */
  add(keys: Iterable<KeyText>): void {
    for (const key of keys) {
      if (this.has(key)) continue;
      this.#keys?.add(key);
      this.#want(key);
    }
  }

  has(key: KeyText): boolean {
    return this.#keys?.has(key) ?? true;
  }

  /**
   * Looks at one row, whose revision is in `bytes[keyAt, start)`, and whose encoded KeyValue is
   * `bytes[start, end)`. The bytes are not copied, and their owner may reuse them, so call
   * {@link keep} before the next `await`.
   */
  see(bytes: Buffer, keyAt: number, start: number, end: number): void {
    const plain = this.#plain;
    const wanted = plain.read(bytes, start, end)
      ? this.#find(bytes, plain.keyStart, plain.keyEnd)
      : this.#find(keyOf(bytes.subarray(start, end)));
    if (wanted === undefined) return;
    if (wanted.bytes === undefined) this.#found.push(wanted);
    wanted.bytes = bytes;
    wanted.start = start;
    wanted.end = isTombstoneKey(bytes, keyAt, start) ? start : end;
    wanted.revision = mainRevisionOf(bytes, keyAt);
  }

  /**
   * Copies into `file` the last row of each wanted key that has been seen since the previous call.
   * Keys outside of `scope` are left out.
   */
  keep(file: RowFile, scope: RangeBounds): void {
    for (const wanted of this.#found.splice(0)) {
      const { key, revision, bytes = EMPTY_BYTES, start, end } = wanted;
      if (isWithin(key, scope)) file.add(key, revision, bytes.subarray(start, end));
      wanted.bytes = undefined;
    }
  }

  #find(bytes: Buffer, start = 0, end = bytes.length): Wanted | undefined {
    let wanted = this.#byHash.get(hashOf(bytes, start, end));
    while (wanted !== undefined && !isKey(wanted.name, bytes, start, end)) wanted = wanted.other;
    if (wanted !== undefined || this.#keys !== undefined) return wanted;
    return this.#want(bytes.toString('latin1', start, end));
  }

  #want(key: KeyText): Wanted {
    const name = keyBytes(key);
    const hash = hashOf(name, 0, name.length);
    const other = this.#byHash.get(hash);
    const wanted = { key, name, other, bytes: undefined, start: 0, end: 0, revision: 0 };
    this.#byHash.set(hash, wanted);
    return wanted;
  }
}

/**
 * The hash FNV-1a. It is cut to 30 bits, because V8 stores such small integers without allocating.
 */
function hashOf(bytes: Buffer, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash & 0x3fffffff;
}

function isKey(key: Buffer, bytes: Buffer, start: number, end: number): boolean {
  if (key.length !== end - start) return false;
  for (let at = start; at < end; at++) if (bytes[at] !== key[at - start]) return false;
  return true;
}

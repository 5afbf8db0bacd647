import { EMPTY_BYTES, type KeyText } from '../../../base/bytes.js';
import { keyOf, PlainKeyValue } from '../../../protocol/proto/hot/key-value.js';
import type { RowFile } from './row-file.js';

/** A key that is searched, and where its last row so far is. */
interface Wanted {
  readonly key: KeyText;
  /** Another key with the same hash. */
  readonly other: Wanted | undefined;
  /** Undefined if no row waits to be kept. */
  bytes: Buffer | undefined;
  start: number;
  end: number;
  revision: number;
}

/** Picks the last rows of some keys out of many, and makes no object for the others. */
export class KeySearch {
  readonly keys: ReadonlySet<KeyText>;
  readonly #byHash = new Map<number, Wanted>();
  readonly #plain = new PlainKeyValue();
  readonly #found: Wanted[] = [];

  constructor(keys: Iterable<KeyText>) {
    this.keys = new Set(keys);
    for (const key of this.keys) {
      const hash = hashOf(Buffer.from(key, 'latin1'), 0, key.length);
      const other = this.#byHash.get(hash);
      this.#byHash.set(hash, { key, other, bytes: undefined, start: 0, end: 0, revision: 0 });
    }
  }

  /** Takes the KeyValue in `bytes[start, end)`. Call {@link keep} before the next `await`. */
  see(bytes: Buffer, start: number, end: number, revision: number, isDelete: boolean): void {
    const plain = this.#plain;
    const wanted = plain.read(bytes, start, end)
      ? this.#find(bytes, plain.keyStart, plain.keyEnd)
      : this.#find(keyOf(bytes.subarray(start, end)));
    if (wanted === undefined) return;
    if (wanted.bytes === undefined) this.#found.push(wanted);
    wanted.bytes = bytes;
    wanted.start = start;
    wanted.end = isDelete ? start : end;
    wanted.revision = revision;
  }

  /** Adds the last row that was seen of each key to a file. */
  keep(file: RowFile): void {
    for (const wanted of this.#found.splice(0)) {
      const { key, revision, bytes = EMPTY_BYTES, start, end } = wanted;
      file.add(key, revision, bytes.subarray(start, end));
      wanted.bytes = undefined;
    }
  }

  #find(bytes: Buffer, start = 0, end = bytes.length): Wanted | undefined {
    let wanted = this.#byHash.get(hashOf(bytes, start, end));
    while (wanted !== undefined && !isKey(wanted.key, bytes, start, end)) wanted = wanted.other;
    return wanted;
  }
}

/** FNV-1a, cut to what V8 keeps as a small integer. */
function hashOf(bytes: Buffer, start: number, end: number): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x01000193);
  return hash & 0x3fffffff;
}

function isKey(key: KeyText, bytes: Buffer, start: number, end: number): boolean {
  if (key.length !== end - start) return false;
  for (let at = start; at < end; at++) if (bytes[at] !== key.charCodeAt(at - start)) return false;
  return true;
}

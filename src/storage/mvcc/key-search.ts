import { dataViewOf, type KeyText, writeKeyText } from '../../base/bytes.js';
import { lowerBound, upperBound } from '../../base/sorted-keys.js';

/** Number of bytes that are compared at once, and the length of an abbreviation. */
const WORD_BYTES = 4;
/**
 * Building the abbreviations reads all keys of a node, so they are built only after this many
 * searches during which the node did not change.
 */
const SEARCHES_BEFORE_ABBREVIATING = 32;
/** Maximum length of the common prefix that is stored. */
const MAX_PREFIX_BYTES = 256;
/** An array element takes 8 bytes, and a cache line holds 64 bytes. */
const WORDS_PER_CACHE_LINE = 8;

/** The first bytes of {@link loadedKey}, then zeros. */
const scratch = Buffer.alloc(MAX_PREFIX_BYTES + WORD_BYTES);
const scratchWords = dataViewOf(scratch);
let loadedKey: KeyText = '';

/**
 * Searches the sorted keys of a tree node. The strings of the keys are scattered over the heap, so
 * a plain binary search waits for memory at every step. This class compares abbreviations instead.
 * A key's abbreviation is the four bytes after the common prefix, stored as a number in one array.
 * The full key is read only if the abbreviations are equal.
 */
export class KeySearch {
  /** The words of the common prefix, then the abbreviation of each key. Undefined until built. */
  #words: number[] | undefined = undefined;
  #prefixBytes = 0;
  #searches = 0;

  /** Must be called whenever the keys of the node change. */
  protected keysChanged(): void {
    this.#words = undefined;
    this.#searches = 0;
  }

  /** Loads the abbreviations into the processor's cache. The return value is arbitrary. */
  touch(): number {
    const words = this.#words;
    if (words === undefined) return 0;
    let sum = 0;
    for (let at = 0; at < words.length; at += WORDS_PER_CACHE_LINE) sum ^= words[at] as number;
    return sum;
  }

  /**
   * Estimates the position of an existing key from the abbreviations alone. The result is too low
   * if an earlier key has the same abbreviation, and 0 if the abbreviations are not built yet.
   */
  estimate(key: KeyText): number {
    const words = this.#words;
    if (words === undefined) return 0;
    const prefixBytes = this.#prefixBytes;
    let wanted = 0;
    for (let at = prefixBytes; at < prefixBytes + WORD_BYTES; at++) {
      wanted = (wanted << 8) | (at < key.length ? key.charCodeAt(at) : 0);
    }
    wanted ^= 1 << 31;
    const first = Math.ceil(prefixBytes / WORD_BYTES);
    let low = first;
    // This binary search has no branch that depends on the data, which avoids branch
    // mispredictions.
    for (let count = words.length - first; count > 1; count -= count >> 1) {
      const half = count >> 1;
      low += half & -Number((words[low + half - 1] as number) < wanted);
    }
    return low - first;
  }

  /** Returns the first position whose key is greater than `key`, or equal if `orEqual` is set. */
  protected search(keys: readonly KeyText[], key: KeyText, orEqual: boolean): number {
    if (this.#words === undefined) {
      if (keys.length === 0 || ++this.#searches < SEARCHES_BEFORE_ABBREVIATING) {
        return orEqual ? lowerBound(keys, key) : upperBound(keys, key);
      }
      this.#prefixBytes = commonPrefixBytes(keys[0] as KeyText, keys.at(-1) as KeyText);
      this.#words = abbreviate(keys, this.#prefixBytes);
    }
    const words = this.#words;
    const prefixBytes = this.#prefixBytes;
    load(key);
    let first = 0;
    for (let at = 0; at < prefixBytes; at += WORD_BYTES) {
      const word = wordAt(at, prefixBytes - at);
      const common = words[first++] as number;
      if (word !== common) return word < common ? 0 : keys.length;
    }
    const wanted = wordAt(prefixBytes, WORD_BYTES);
    let low = 0;
    let high = keys.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const after = middle + 1;
      const found = words[first + middle] as number;
      let isBelow = found < wanted;
      if (found === wanted) {
        const other = keys[middle] as KeyText;
        if (other === key) return orEqual ? middle : after;
        isBelow = other < key;
      }
      if (isBelow) low = after;
      else high = middle;
    }
    return low;
  }
}

/**
 * Prepares a key for {@link wordAt}. The key stays loaded, because all nodes on the path to a leaf
 * search for the same key.
 */
function load(key: KeyText): void {
  if (key === loadedKey) return;
  const used = Math.min(loadedKey.length, scratch.length);
  const end = writeKeyText(
    scratch,
    key.length > scratch.length ? key.slice(0, scratch.length) : key,
    0,
  );
  for (let at = end; at < used; at++) scratch[at] = 0;
  loadedKey = key;
}

/** Returns up to four bytes of the loaded key as a signed integer that sorts like the bytes. */
function wordAt(at: number, bytes: number): number {
  const word = scratchWords.getInt32(at) ^ (1 << 31);
  return bytes < WORD_BYTES ? word >> (8 * (WORD_BYTES - bytes)) : word;
}

function commonPrefixBytes(first: KeyText, last: KeyText): number {
  const most = Math.min(first.length, MAX_PREFIX_BYTES);
  let bytes = 0;
  while (bytes < most && first[bytes] === last[bytes]) bytes++;
  return bytes;
}

function abbreviate(keys: readonly KeyText[], prefixBytes: number): number[] {
  const first = Math.ceil(prefixBytes / WORD_BYTES);
  // Unlike `map` and `concat`, this always gives the same kind of array.
  const words = new Array<number>(first + keys.length);
  for (let position = 0; position < keys.length; position++) {
    load(keys[position] as KeyText);
    words[first + position] = wordAt(prefixBytes, WORD_BYTES);
  }
  // Read the common prefix from the last key, which is still loaded.
  for (let word = 0; word < first; word++) {
    words[word] = wordAt(word * WORD_BYTES, prefixBytes - word * WORD_BYTES);
  }
  return words;
}

import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { FROM_KEY } from '../../base/key-range.js';
import { boundsOf, type RangeBounds } from '../../base/range-bounds.js';
import { type CountingSource, isCounting, isJoined } from './abilities.js';
import {
  type KeyPage,
  type KeySource,
  keyPages,
  type PageRequest,
  type SourceRange,
} from './source.js';

/*
 * etcd visits every key of a range to count them, whatever the limit of the request. Paging through
 * a million keys with the same range end would visit each hundreds of times. So the rest of a large
 * range is cut into disjoint parts along the last key that was read: after `a/17`, into `a/18`,
 * `a/19`, ..., `a/2`, `a/3`, ..., `b`. Each key is then visited a few times.
 */

const FIRST_PAGE_KEYS = 20;
const MAX_PAGE_KEYS = 10_000;
const PAGE_BYTES = 4 * 1024 * 1024;
/** A rest of at most this many keys, or of at most four pages, is not cut. */
const UNCUT_KEYS = 4_000;
/** Number of bytes of a key along which one range is cut. */
const MAX_CUT_BYTES = 128;
const BYTE_VALUES = 256;

export interface NarrowRequest extends Omit<PageRequest, 'limit'> {
  /**
   * May return a prefix of the page's last key. The further keys with it are only counted. Only a
   * cluster asks.
   * @param total the number of keys in the whole range
   */
  readonly skip?: ((page: KeyPage, total: number) => KeyText | undefined) | undefined;
}

export interface NarrowPage extends Omit<KeyPage, 'rest'> {
  /** Number of keys after this page that were skipped. */
  readonly skipped: number;
  /** Number of keys in the whole range; 0 if it is not known. */
  readonly total: number;
}

/** Yields all keys of a range at one revision, in order. Pages may be empty. */
export async function* narrowPages(
  whole: Pick<KeySource, 'page'>,
  request: NarrowRequest,
): AsyncGenerator<NarrowPage> {
  const source = isJoined(whole) ? await whole.at(request.revision) : whole;
  if (isCounting(source)) {
    yield* new Walk(source, request).read(boundsOf(request.range));
    return;
  }
  for await (const page of keyPages(whole, request)) yield { ...page, skipped: 0, total: 0 };
}

class Walk {
  readonly #source: CountingSource;
  readonly #request: NarrowRequest;
  #revision: number | undefined;
  #total: number | undefined;
  #limit = FIRST_PAGE_KEYS;

  constructor(source: CountingSource, request: NarrowRequest) {
    this.#source = source;
    this.#request = request;
    this.#revision = request.revision;
  }

  /** Returns the number of keys within the bounds. */
  async *read(bounds: RangeBounds): AsyncGenerator<NarrowPage, number> {
    const { keysOnly, skip } = this.#request;
    const { end } = bounds;
    /** The number of bytes that the bounds have in common. */
    const level = commonLength(bounds.start, end ?? '');
    let [{ start }, count] = [bounds, 0];
    for (;;) {
      const request = { keysOnly, revision: this.#revision, limit: this.#limit };
      const page = await this.#source.countedPage({ ...request, range: rangeOf(start, end) });
      const { revision, keyValues } = page;
      this.#revision = revision;
      this.#total ??= page.count;
      count ||= page.count;
      const total = this.#total;
      const [first, last] = [keyValues[0], keyValues.at(-1)].map((at) => at && keyText(at.key));
      let left = page.count - keyValues.length;
      if (first === undefined || last === undefined || left <= 0) {
        this.#resize(page);
        yield { revision, keyValues, skipped: 0, total };
        return count;
      }
      start = `${last}\0`;
      const directory = skip?.(page, total);
      let skipped = 0;
      if (directory === undefined) this.#resize(page);
      else {
        this.#limit = Math.min(this.#limit, FIRST_PAGE_KEYS);
        const after = endOf(directory);
        // Bounds that lie this close to the directory hold little else, which is counted faster.
        const fillsBounds = directory.length <= level + 2;
        if (!isBefore(after, end)) skipped = left;
        else if (fillsBounds) skipped = left - (await this.#count(after, end));
        else skipped = await this.#count(start, after);
        start = after ?? start;
        left -= skipped;
      }
      yield { revision, keyValues, skipped, total };
      if (left <= 0) return count;
      const path = directory ?? last.slice(0, commonLength(first, last) + 1);
      const cut = path.slice(0, level + MAX_CUT_BYTES);
      const cutEnd = endOf(cut);
      if (left <= Math.max(UNCUT_KEYS, 4 * this.#limit) || !isBefore(cutEnd, end)) continue;
      if (start < cutEnd) left -= yield* this.read({ start, end: cutEnd });
      yield* this.#readAfter(cut, end, level, left);
      return count;
    }
  }

  /** Reads the `keys` keys that follow all those with the prefix `path`. */
  async *#readAfter(
    path: KeyText,
    limit: KeyText | undefined,
    level: number,
    keys: number,
  ): AsyncGenerator<NarrowPage> {
    let left = keys;
    for (let at = path.length - 1; at >= 0; at--) {
      const stem = path.slice(0, at);
      for (let byte = path.charCodeAt(at) + 1, step = 1; byte < BYTE_VALUES; ) {
        const start = stem + String.fromCharCode(byte);
        if (left <= 0 || !isBefore(start, limit)) return;
        byte += step;
        const end = byte < BYTE_VALUES ? stem + String.fromCharCode(byte) : endOf(stem);
        const found = yield* this.read({ start, end: isBefore(end, limit) ? end : limit });
        left -= found;
        // Far from the byte in which the bounds differ, a gap is most often the end of the keys.
        step = found > 0 ? 1 : at <= level + 1 ? 2 * step : BYTE_VALUES;
      }
    }
  }

  #count(start: KeyText, end: KeyText | undefined): Promise<number> {
    return this.#source.count(rangeOf(start, end), this.#revision);
  }

  #resize({ keyValues, rest }: KeyPage): void {
    if (keyValues.length === 0) return;
    let bytes = 0;
    for (const { key, value } of keyValues) bytes += key.length + value.length;
    const fitting = Math.floor((PAGE_BYTES * keyValues.length) / bytes);
    const wanted = rest === undefined ? this.#limit : 4 * this.#limit;
    this.#limit = Math.max(1, Math.min(MAX_PAGE_KEYS, wanted, fitting));
  }
}

/** Whether a bound lies before another. Undefined stands for the end of all keys. */
function isBefore(bound: KeyText | undefined, other: KeyText | undefined): bound is KeyText {
  return bound !== undefined && (other === undefined || bound < other);
}

function endOf(prefix: KeyText): KeyText | undefined {
  let at = prefix.length - 1;
  while (at >= 0 && prefix[at] === '\xff') at--;
  return at < 0 ? undefined : prefix.slice(0, at) + String.fromCharCode(prefix.charCodeAt(at) + 1);
}

function rangeOf(start: KeyText, end: KeyText | undefined): SourceRange {
  return { key: keyBytes(start), rangeEnd: keyBytes(end ?? FROM_KEY) };
}

function commonLength(one: KeyText, other: KeyText): number {
  let at = 0;
  while (at < one.length && one[at] === other[at]) at++;
  return at;
}

import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { sharedPrefixLength } from '../../base/key-coverage.js';
import { FROM_KEY } from '../../base/key-range.js';
import { boundsOf, type RangeBounds } from '../../base/range-bounds.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { type CountingSource, isCounting, isJoined } from './abilities.js';
import {
  type KeyPage,
  type KeySource,
  keyPages,
  type PageRequest,
  type SourceRange,
} from './source.js';

/*
 * Lists a large range of a cluster in pages, without making the server slow.
 *
 * etcd visits every key of a range to count them, whatever the limit of the request. Paging through
 * a million keys with the same range end would visit each key hundreds of times. So the rest of a
 * large range is cut into narrow, disjoint ranges, whose bounds come from the last key that was
 * read. After the keys that begin with `a/17`, for example, come those that begin with `a/18`,
 * `a/19` and so on, then with `a/2`, `a/3` and so on, up to the end of the range. Each key is then
 * visited only a few times. The first response has the number of all keys, so the listing stops
 * after the last one, and most of the possible ranges are never asked for.
 */

const FIRST_PAGE_KEYS = 20;
const MAX_PAGE_KEYS = 10_000;
const PAGE_BYTES = 4 * 1024 * 1024;
/**
 * If at most this many keys are left, or at most four pages, they are read without cutting the
 * range.
 */
const UNCUT_KEYS = 4_000;
/**
 * The bounds of the narrow ranges are made from a prefix of the last key that was read. That prefix
 * is at most this many bytes longer than the prefix that all keys of the range share.
 */
const MAX_CUT_BYTES = 128;
const BYTE_VALUES = 256;

export interface NarrowRequest extends Omit<PageRequest, 'limit'> {
  /**
   * Lets the caller skip a directory, as `ls` does. It may return a prefix of the page's last key,
   * and the further keys with that prefix are then counted, but not read. It is called only if the
   * source is a cluster.
   * @param total the number of keys in the whole range
   */
  readonly skip?: ((page: KeyPage, total: number) => KeyText | undefined) | undefined;
  /**
   * Is asked if a cluster has compacted the revision. If it returns true, each further page is read at
   * the newest revision. Only `lasting-state.ts` sets it, which knows what such pages prove.
   */
  readonly outlastsCompaction?: (() => boolean) | undefined;
}

export interface NarrowPage extends Omit<KeyPage, 'rest'> {
  /** Number of keys after this page that were skipped. */
  readonly skipped: number;
  /** Number of keys in the whole range; 0 if it is not known. */
  readonly total: number;
  /** Whether the page is of a later revision, see {@link NarrowRequest.outlastsCompaction}. */
  readonly isLater?: boolean | undefined;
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

/** One listing of a cluster. Its requests share the revision and the size of a page. */
class Walk {
  readonly #source: CountingSource;
  readonly #request: NarrowRequest;
  #revision: number | undefined;
  #total: number | undefined;
  #limit = FIRST_PAGE_KEYS;
  #isLater = false;

  constructor(source: CountingSource, request: NarrowRequest) {
    this.#source = source;
    this.#request = request;
    this.#revision = request.revision;
  }

  /** Yields the pages within the bounds, and then returns the number of keys within them. */
  async *read(bounds: RangeBounds): AsyncGenerator<NarrowPage, number> {
    const { skip } = this.#request;
    const { end } = bounds;
    /** The length of the prefix that both bounds, and so all keys between them, have in common. */
    const level = sharedPrefixLength(bounds.start, end ?? '');
    let [{ start }, count] = [bounds, 0];
    for (;;) {
      const page = await this.#page(rangeOf(start, end));
      const { revision, keyValues } = page;
      this.#revision = revision;
      this.#total ??= page.count;
      count ||= page.count;
      const [total, isLater] = [this.#total, this.#isLater];
      const [first, last] = [keyValues[0], keyValues.at(-1)].map((at) => at && keyText(at.key));
      let left = page.count - keyValues.length;
      if (first === undefined || last === undefined || left <= 0) {
        this.#resize(page);
        yield { revision, keyValues, skipped: 0, total, isLater };
        return count;
      }
      start = `${last}\0`;
      const directory = skip?.(page, total);
      let skipped = 0;
      if (directory === undefined) this.#resize(page);
      else {
        this.#limit = Math.min(this.#limit, FIRST_PAGE_KEYS);
        skipped = await this.#countInDirectory(directory, { start, end }, level, left);
        start = endOf(directory) ?? start;
        left -= skipped;
      }
      yield { revision, keyValues, skipped, total, isLater };
      if (left <= 0) return count;
      // `cut` is a prefix of the page's last key: one byte more than all keys of the page share, or
      // the skipped directory. If many keys are left, the remaining ones with that prefix are read
      // first, and then the narrow ranges that follow them.
      const path = directory ?? last.slice(0, sharedPrefixLength(first, last) + 1);
      const cut = path.slice(0, level + MAX_CUT_BYTES);
      const cutEnd = endOf(cut);
      if (left <= Math.max(UNCUT_KEYS, 4 * this.#limit) || !isBefore(cutEnd, end)) continue;
      if (start < cutEnd) left -= yield* this.read({ start, end: cutEnd });
      yield* this.#readAfter(cut, end, level, left);
      return count;
    }
  }

  async #page(range: SourceRange): ReturnType<CountingSource['countedPage']> {
    const { keysOnly, outlastsCompaction } = this.#request;
    const request = { range, keysOnly, limit: this.#limit };
    try {
      if (!this.#isLater)
        return await this.#source.countedPage({ ...request, revision: this.#revision });
    } catch (error) {
      if (!isEtcdError(error, 'Compacted') || !outlastsCompaction?.()) throw error;
      this.#isLater = true;
    }
    return this.#source.countedPage(request);
  }

  /**
   * Reads the keys that follow all those with the prefix `path`, in narrow ranges. It increments
   * the last byte of `path` through all its values, then the byte before it, and so on.
   * @param limit the end of the whole range
   * @param level the length of the prefix that all keys of the whole range share
   * @param keys how many keys are left, so that it can stop after the last
   */
  async *#readAfter(
    path: KeyText,
    limit: KeyText | undefined,
    level: number,
    keys: number,
  ): AsyncGenerator<NarrowPage> {
    let left = keys;
    for (let at = path.length - 1; at >= 0; at--) {
      const stem = path.slice(0, at);
      for (let byte = path.charCodeAt(at) + 1, step = 1; byte < BYTE_VALUES;) {
        const start = stem + String.fromCharCode(byte);
        // Counts of different revisions do not add up, so they cannot show that no key is left.
        if ((left <= 0 && !this.#isLater) || !isBefore(start, limit)) return;
        byte += step;
        const end = byte < BYTE_VALUES ? stem + String.fromCharCode(byte) : endOf(stem);
        const found = yield* this.read({ start, end: isBefore(end, limit) ? end : limit });
        left -= found;
        // `step` is the number of byte values that the next range covers, and grows after an empty
        // range. In the first two bytes after the shared prefix it doubles. Further into the key,
        // an empty range most often means that no key that begins with `stem` is left, so the next
        // range covers all remaining values of the byte.
        step = found > 0 ? 1 : at <= level + 1 ? 2 * step : BYTE_VALUES;
      }
    }
  }

  /**
   * Counts the unread keys of a directory. The bounds `start` and `end` are the unread part of the
   * range, which begins inside the directory.
   * @param level the length of the prefix that all keys of the range share
   * @param left the number of keys in the unread part
   */
  async #countInDirectory(
    directory: KeyText,
    { start, end }: RangeBounds,
    level: number,
    left: number,
  ): Promise<number> {
    const after = endOf(directory);
    if (!isBefore(after, end)) return left;
    // If the directory's name is hardly longer than the prefix that all keys share, as `/app/` is
    // when `/app` is listed, the directory probably has most of the keys. Counting the keys after
    // it, and subtracting them, is then faster.
    const fillsRange = directory.length <= level + 2;
    return fillsRange ? left - (await this.#count(after, end)) : this.#count(start, after);
  }

  #count(start: KeyText, end: KeyText | undefined): Promise<number> {
    return this.#source.count(rangeOf(start, end), this.#revision);
  }

  /**
   * Chooses the size of the next page: four times as many keys after a full page, but no more than
   * fit into {@link PAGE_BYTES} if they are as large as the keys of this page.
   */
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

/** Returns the first key after all those with a prefix; undefined if there is none. */
function endOf(prefix: KeyText): KeyText | undefined {
  let at = prefix.length - 1;
  while (at >= 0 && prefix[at] === '\xff') at--;
  return at < 0 ? undefined : prefix.slice(0, at) + String.fromCharCode(prefix.charCodeAt(at) + 1);
}

function rangeOf(start: KeyText, end: KeyText | undefined): SourceRange {
  return { key: keyBytes(start), rangeEnd: keyBytes(end ?? FROM_KEY) };
}

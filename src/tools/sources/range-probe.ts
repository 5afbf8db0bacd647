import { type KeyText, keyText } from '../../base/bytes.js';
import { sharedPrefixLength } from '../../base/key-coverage.js';
import { FROM_KEY_END, prefixEnd } from '../../base/key-range.js';
import { boundsOf } from '../../base/range-bounds.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type CountingSource, isCounting, sourceAt } from './abilities.js';
import type { KeyPage, KeySource, PageRequest, SourceRange } from './source.js';

/** For one page, a cluster may visit this many keys, or the keys of this many pages. */
const UNCUT = { keys: 2_000, pages: 4 };

/**
 * Reads pages of one range in ascending order, for a caller that sizes each page and may skip keys.
 *
 * etcd visits every key of a range to count them, whatever the limit. Each look at the rest of a large
 * range would cost it as much as a listing. So a page is put together from narrow ranges. Unlike
 * `narrow-pages.ts`, this never counts what is skipped, and goes on with backups after a compaction.
 */
export class RangeProbe {
  readonly #source: KeySource;
  /** The length of the prefix that all keys of the range share. */
  readonly #level: number;
  /** A request ends with the last key that shares this many bytes with its start. */
  #depth: number;
  #lastKey: KeyText = '';

  constructor(source: KeySource, range: SourceRange) {
    const { start, end = '' } = boundsOf(range);
    const isPrefix = prefixEnd(range.key).equals(range.rangeEnd);
    this.#source = source;
    this.#level = isPrefix ? start.length : sharedPrefixLength(start, end);
    this.#depth = this.#level;
  }

  async page(request: PageRequest): Promise<KeyPage> {
    const isOneKey = request.range.rangeEnd.length === 0;
    const place = isOneKey ? undefined : await sourceAt(this.#source, request.revision);
    try {
      if (place && isCounting(place)) return await this.#gather(place, request);
    } catch (error) {
      if (!isEtcdError(error, 'Compacted')) throw error;
    }
    return this.#source.page(request);
  }

  async #gather(cluster: CountingSource, request: PageRequest): Promise<KeyPage> {
    const { range, limit } = request;
    const keyValues: KeyValue[] = [];
    let [{ key }, { revision }] = [range, request];
    for (let misses = 0; ;) {
      const depth = Math.min(this.#depth, key.length);
      const cut = depth > this.#level ? cutBefore(key.subarray(0, depth), range) : undefined;
      const page = await cluster.countedPage({
        ...request,
        range: { key, rangeEnd: cut ?? range.rangeEnd },
        revision,
        limit: limit - keyValues.length,
      });
      ({ revision } = page);
      for (const keyValue of page.keyValues) keyValues.push(keyValue);
      const last = page.keyValues.at(-1);
      const isLarge = page.count > Math.max(UNCUT.keys, UNCUT.pages * limit);
      if (last !== undefined) this.#see(keyText(last.key), depth, isLarge);
      const next = page.rest?.key ?? cut;
      if (next === undefined || keyValues.length >= limit)
        return { revision, keyValues, rest: next && { ...range, key: next } };
      // The rest of a prefix may be short by chance. If a whole prefix is, the ranges are too narrow.
      // Keys may have a long stem in common, so the steps back up grow.
      if (key.length <= depth) this.#depth = depth - Math.max(1, misses++);
      key = next;
    }
  }

  /** Narrows the next ranges if this one was large. The stem of two pages shows how far. */
  #see(key: KeyText, depth: number, isLarge: boolean): void {
    if (isLarge)
      this.#depth = Math.max(depth, this.#level, sharedPrefixLength(this.#lastKey, key)) + 1;
    this.#lastKey = key;
  }
}

/** Returns where the keys with a prefix end, unless the range ends first. */
function cutBefore(prefix: Buffer, { rangeEnd }: SourceRange): Buffer | undefined {
  const cut = prefixEnd(prefix);
  if (cut.equals(FROM_KEY_END)) return undefined;
  return rangeEnd.equals(FROM_KEY_END) || cut.compare(rangeEnd) < 0 ? cut : undefined;
}

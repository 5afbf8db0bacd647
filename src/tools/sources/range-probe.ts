import { type KeyText, keyText } from '../../base/bytes.js';
import { sharedPrefixLength } from '../../base/key-coverage.js';
import { prefixEnd } from '../../base/key-range.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type CountingSource, isCounting, sourceAt } from './abilities.js';
import type { KeyPage, KeySource, PageRequest, SourceRange } from './source.js';

/** A cluster may visit this many keys for one page. It takes about as long as a further request. */
const UNCUT_KEYS = 2_000;

/** Returns a page of the keys with one prefix. Each page begins after the one before. */
export type Probe = (request: Omit<PageRequest, 'revision'>) => Promise<KeyPage>;

/**
 * Returns a reader for a search that looks at a few keys below a prefix, skips some, and looks again.
 *
 * etcd visits every key of a range to count them, whatever the limit. Each look at the rest of a large
 * range would cost it as much as a listing. So the page is put together from narrow ranges. Unlike
 * `narrow-pages.ts`, this never counts what is skipped, and leaves the size of each page to the caller.
 */
export async function probeOf(
  source: KeySource,
  revision: number | undefined,
  prefix: Buffer,
): Promise<Probe> {
  const place = await sourceAt(source, revision);
  if (!isCounting(place)) return (request) => source.page({ ...request, revision });
  const probe = new ClusterProbe(place, prefix.length);
  return (request) => probe.page({ ...request, revision });
}

class ClusterProbe {
  readonly #source: CountingSource;
  /** The length of the prefix that all keys share. */
  readonly #level: number;
  /** A request ends with the last key that shares this many bytes with its start. */
  #depth: number;
  #lastKey: KeyText = '';

  constructor(source: CountingSource, level: number) {
    this.#source = source;
    this.#level = level;
    this.#depth = level;
  }

  async page(request: PageRequest): Promise<KeyPage> {
    const { range, limit } = request;
    const keyValues: KeyValue[] = [];
    let { key } = range;
    for (let misses = 0; ; ) {
      const depth = Math.min(this.#depth, key.length);
      const cut = depth > this.#level ? prefixEnd(key.subarray(0, depth)) : range.rangeEnd;
      const narrow = { range: { key, rangeEnd: cut }, limit: limit - keyValues.length };
      const page = await this.#source.countedPage({ ...request, ...narrow });
      keyValues.push(...page.keyValues);
      const last = page.keyValues.at(-1);
      if (last !== undefined) this.#see(keyText(last.key), page.count, depth);
      const next = page.rest?.key ?? (cut.equals(range.rangeEnd) ? undefined : cut);
      if (next === undefined || keyValues.length === limit) {
        const rest: SourceRange | undefined = next && { ...range, key: next };
        return { revision: page.revision, keyValues, rest };
      }
      // The rest of a prefix may be short by chance. If a whole prefix is, the ranges are too narrow.
      // Many keys have a long stem in common, so the steps back up grow.
      if (key.length <= depth) this.#depth = depth - Math.max(1, misses++);
      key = next;
    }
  }

  /** Narrows the next ranges if this one was large. The stem of two neighbours shows how far. */
  #see(key: KeyText, count: number, depth: number): void {
    if (count > UNCUT_KEYS)
      this.#depth = Math.max(depth, this.#level, sharedPrefixLength(this.#lastKey, key)) + 1;
    this.#lastKey = key;
  }
}

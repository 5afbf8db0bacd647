import { FROM_KEY_END } from '../../base/key-range.js';
import { firstIndex } from '../../base/sorted-keys.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { CountingSource } from './abilities.js';
import { type KeyLookup, lookUpByKey, PAGE_BYTES } from './source.js';

/** Keys that are read at the same time, which costs a cluster a fraction of asking in turn. */
const CONCURRENT_READS = 32;
/** The fewest and the most lookups that one range answers. */
const RANGE_KEYS = { min: 8, max: 256 };
/** A range may have this many keys for each that is wanted. */
const MAX_SPREAD = 4;
/** After a range that did not pay, this many keys are read one by one. */
const SINGLE_READS = 256;

/**
 * Looks up many keys in a running cluster. A request costs etcd as much as dozens of keys in a range, so
 * neighbours of one revision are read as a range. Transactions of reads would also serve scattered keys,
 * but have a configurable limit of operations, and no limit of bytes.
 */
export class ClusterLookups {
  readonly #source: Pick<CountingSource, 'page' | 'countedPage'>;
  /** The number of lookups for the next range. It grows while the values are small. */
  #width = RANGE_KEYS.min;
  #singleReadsLeft = 0;

  constructor(source: Pick<CountingSource, 'page' | 'countedPage'>) {
    this.#source = source;
  }

  /** See `KeySource.lookUp`. */
  async lookUp(lookups: readonly KeyLookup[]): Promise<(KeyValue | undefined)[]> {
    const sorted = this.#singleReadsLeft > 0 ? [] : sortedStart(lookups.slice(0, this.#width));
    const found = sorted.length < RANGE_KEYS.min ? undefined : await this.#readRange(sorted);
    if (found !== undefined) return found;
    this.#singleReadsLeft -= Math.min(lookups.length, CONCURRENT_READS);
    return lookUpByKey(this.#source, lookups, CONCURRENT_READS);
  }

  /** Returns undefined if the keys must be read one by one. */
  async #readRange(sorted: readonly KeyLookup[]): Promise<(KeyValue | undefined)[] | undefined> {
    const [{ key, revision }, last] = [sorted[0], sorted.at(-1)] as [KeyLookup, KeyLookup];
    const range = { key, rangeEnd: Buffer.concat([last.key, FROM_KEY_END]) };
    const limit = MAX_SPREAD * sorted.length;
    const page = await this.#source.countedPage({ range, revision, limit }).catch((error) => {
      // The user may lack the keys in between, and the cluster's copy may have a compacted revision.
      if (!isEtcdError(error, 'PermissionDenied') && !isEtcdError(error, 'Compacted')) throw error;
      return undefined;
    });
    if (page === undefined || page.rest !== undefined)
      [this.#width, this.#singleReadsLeft] = [RANGE_KEYS.min, SINGLE_READS];
    else this.#resize(page.keyValues);
    if (page === undefined) return undefined;
    const { keyValues, rest } = page;
    const answered = sorted.filter((each) => rest === undefined || each.key.compare(rest.key) < 0);
    return answered.map((each) => {
      const next = keyValues[firstIndex(keyValues, (one) => one.key.compare(each.key) >= 0)];
      return next?.key.equals(each.key) ? next : undefined;
    });
  }

  #resize(keyValues: readonly KeyValue[]): void {
    if (keyValues.length === 0) return;
    const bytes = keyValues.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const fitting = Math.floor((PAGE_BYTES * keyValues.length) / bytes / MAX_SPREAD);
    this.#width = Math.max(RANGE_KEYS.min, Math.min(RANGE_KEYS.max, 4 * this.#width, fitting));
  }
}

/** Returns the first lookups, as long as they have one revision and ascending keys. */
function sortedStart(lookups: readonly KeyLookup[]): readonly KeyLookup[] {
  const end = lookups.findIndex(({ key, revision }, at) => {
    const before = lookups[at - 1];
    return before !== undefined && (revision !== before.revision || key.compare(before.key) <= 0);
  });
  return end < 0 ? lookups : lookups.slice(0, end);
}

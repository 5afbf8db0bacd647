import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import { sharedPrefixLength } from '../../base/key-coverage.js';
import { FROM_KEY_END, prefixEnd } from '../../base/key-range.js';
import { isCounting, sourceAt } from './abilities.js';
import { RangeProbe } from './range-probe.js';
import { type KeySource, prefixRange } from './source.js';

/** Maximum number of directories in which a registry is looked for. */
const MAX_DIRECTORIES = 200;
/** Maximum number of slashes in a registry prefix that is found. */
const MAX_PREFIX_DEPTH = 4;
const MAX_PAGE_KEYS = 100;
/** A page of a cluster has as many keys as fit into this, going by the page before. */
const PAGE_BYTES = 16 * 1024;
/** What a key costs in addition to its name and value. */
const KEY_BYTES = 200;
/** After a search has read this much of a cluster, it leaps over keys. */
const MAX_READ_BYTES = 1024 * 1024;
/** After this many leaps, it leaves each directory at the first key that is in no subdirectory. */
const MAX_LEAPS = 64;
/** Leaps end sooner if they would load more than this, going by the last values that were read. */
const MAX_LEAP_BYTES = 2 * 1024 * 1024;

export async function hasKeys(
  source: KeySource,
  revision: number | undefined,
  prefix: Buffer,
): Promise<boolean> {
  const range = prefixRange(prefix);
  return (await source.page({ range, revision, limit: 1, keysOnly: true })).keyValues.length > 0;
}

/** Returns the prefixes that have a directory `namespaces/`, searching breadth first. */
export async function searchRegistries(
  source: KeySource,
  revision: number | undefined,
): Promise<string[]> {
  const isLive = isCounting(await sourceAt(source, revision));
  const directories = new Directories(source, revision, isLive);
  const found: string[] = [];
  const queue: KeyText[] = [''];
  for (const parent of queue) {
    if (parent !== '' && (await hasKeys(source, revision, keyBytes(`${parent}namespaces/`)))) {
      found.push(keyBytes(parent).toString());
      continue;
    }
    if (parent.split('/').length > MAX_PREFIX_DEPTH || queue.length >= MAX_DIRECTORIES) continue;
    for await (const child of directories.below(parent)) {
      if (queue.push(child) >= MAX_DIRECTORIES) break;
    }
  }
  return found;
}

/**
 * Lists directories for one search. One may lie between any two keys, but before 3.7 etcd loads the
 * value of every key that it names. So of a running cluster only a little is read key by key, with
 * the values, which show the cost. After that, keys with similar names are taken to hide none.
 */
class Directories {
  readonly #source: KeySource;
  readonly #revision: number | undefined;
  readonly #isLive: boolean;
  #bytes = 0;
  #bytesPerKey = 0;
  #leaps = 0;

  constructor(source: KeySource, revision: number | undefined, isLive: boolean) {
    this.#source = source;
    this.#revision = revision;
    this.#isLive = isLive;
  }

  async *below(parent: KeyText): AsyncGenerator<KeyText> {
    const whole = prefixRange(keyBytes(parent));
    const [probe, revision] = [new RangeProbe(this.#source, whole), this.#revision];
    let [range, limit] = [whole, this.#isLive ? 1 : MAX_PAGE_KEYS];
    let previous: KeyText = '';
    for (;;) {
      const isSpent = this.#bytes >= MAX_READ_BYTES;
      const keysOnly = isSpent || !this.#isLive;
      const page = await probe.page({ range, revision, limit: isSpent ? 1 : limit, keysOnly });
      const keys = page.keyValues.map(({ key }) => keyText(key));
      const children = keys.map((key) => key.slice(0, key.indexOf('/', parent.length) + 1));
      yield* new Set(children.filter((child) => child !== ''));
      const last = keys.at(-1);
      if (page.rest === undefined || last === undefined) return;
      if (!keysOnly) {
        let bytes = 0;
        for (const { key, value } of page.keyValues) bytes += KEY_BYTES + key.length + value.length;
        this.#bytes += bytes;
        this.#bytesPerKey = bytes / keys.length;
        limit = Math.min(MAX_PAGE_KEYS, 4 * limit, Math.ceil(PAGE_BYTES / this.#bytesPerKey));
      }
      let skipped = children.at(-1) ?? '';
      if (skipped === '' && isSpent) {
        if (++this.#leaps > Math.min(MAX_LEAPS, MAX_LEAP_BYTES / this.#bytesPerKey)) return;
        skipped = sharedStart(previous, last, parent);
      }
      previous = last;
      range = skipped === '' ? page.rest : { ...whole, key: prefixEnd(keyBytes(skipped)) };
      if (range.key.equals(FROM_KEY_END)) return;
    }
  }
}

/** Returns how two keys of a directory both begin; nothing if they share only the directory. */
function sharedStart(one: KeyText, other: KeyText, parent: KeyText): KeyText {
  const length = sharedPrefixLength(one, other);
  return length > parent.length ? one.slice(0, length) : '';
}

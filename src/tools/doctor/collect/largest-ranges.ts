/**
 * Estimates which key prefixes take the most space, so that a verdict about a full database or
 * about large reads can name them. It reads only a bounded sample of the keys, because the member
 * is already in trouble; `data du` reads them all.
 */

import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { shownKey } from '../../../base/shown-key.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import { prefixOf } from '../../files/keys/disk-usage.js';
import { ALL_KEYS, prefixRange, type SourceRange } from '../../sources/source.js';
import type { CurrentKeys, RangeFacts } from '../facts.js';
import { sum } from '../series/numbers.js';
import { topOf } from './written-prefixes.js';

/** Bounds of the search, so that it puts little load on the member. */
const MAX_PREFIXES = 100;
const MAX_SAMPLED_BYTES = 16 * 1024 * 1024;
const MAX_SAMPLED_KEYS = 4096;
/**
 * The size of the values is unknown at first, so the first page of a prefix is tiny. Each further
 * page doubles the number of keys read, up to `MAX_PAGE_KEYS`, and up to as many keys of the
 * average size so far as fit into `PAGE_BYTES`.
 */
const FIRST_PAGE_KEYS = 2;
const MAX_PAGE_KEYS = 64;
const PAGE_BYTES = 1024 * 1024;
/** Number of key parts that form a prefix, as in `data du`. */
const DEPTH = 2;
const SHOWN_RANGES = 5;

export interface RangeSearch {
  readonly client: Pick<Client, 'kv'>;
  readonly callOptions: () => CallOptions;
  /** No further page is read after this time. */
  readonly limitMillis: number;
  /** The used part of the member's database, which no estimate exceeds. */
  readonly usedBytes: number;
  /** Undefined if it is not known. */
  readonly compactRevision?: number | undefined;
}

export interface FoundRanges {
  /** The largest, and those with the most history, in descending order of size. */
  readonly ranges: readonly RangeFacts[];
  /** Undefined if the search ended before it had seen all prefixes. */
  readonly currentKeys: CurrentKeys | undefined;
}

/** The keys of one prefix that have been read. */
class Sample {
  readonly prefix: Buffer;
  readonly #sizes: number[] = [];
  readonly #oldSizes: number[] = [];
  /** Undefined when all keys have been read. */
  #rest: SourceRange | undefined;
  keys = 0;
  bytes = 0;

  constructor(prefix: Buffer) {
    this.prefix = prefix;
    this.#rest = prefixRange(prefix);
  }

  get sampledKeys(): number {
    return this.#sizes.length;
  }

  /**
   * Estimates the size of the keys that were not read. It uses the median size and not the mean, so
   * that one huge value in the sample does not inflate the estimate.
   */
  get unreadBytes(): number {
    return medianOf(this.#sizes) * (this.keys - this.sampledKeys);
  }

  get oldBytes(): number {
    return sum(this.#oldSizes) + medianOf(this.#oldSizes) * (this.keys - this.sampledKeys);
  }

  async readPage({ client, callOptions, compactRevision = Infinity }: RangeSearch): Promise<void> {
    const rest = this.#rest;
    if (rest === undefined) return;
    const read = this.sampledKeys;
    const fitting = Math.floor((PAGE_BYTES * read) / Math.max(1, this.bytes));
    const limit = Math.max(FIRST_PAGE_KEYS, Math.min(read, fitting, MAX_PAGE_KEYS));
    const request = { ...rest, limit, serializable: true };
    const { kvs, count, more } = await client.kv.range(request, callOptions());
    for (const { key, value, version, createRevision, modRevision } of kvs) {
      // Of an older key, only one earlier value is sure to be left.
      const earlier =
        createRevision > compactRevision ? version - 1 : Number(modRevision > compactRevision);
      this.#oldSizes.push(earlier * (key.length + value.length));
      this.#sizes.push(key.length + value.length);
      this.bytes += key.length + value.length;
    }
    const last = more ? kvs.at(-1) : undefined;
    this.keys = last === undefined ? this.sampledKeys : Math.max(read + count, this.sampledKeys);
    this.#rest = last && { ...rest, key: Buffer.concat([last.key, Buffer.alloc(1)]) };
  }
}

function medianOf(sizes: readonly number[]): number {
  return sizes.toSorted((a, b) => a - b)[(sizes.length - 1) >> 1] ?? 0;
}

/**
 * Finds the prefixes with the most bytes. Counts the keys of each prefix, reads as many of them as
 * the bounds allow, and estimates the size of the others. Keys without a separator are grouped by
 * their first character.
 */
export async function largestRanges(search: RangeSearch): Promise<FoundRanges> {
  const deadline = nodeClock.monotonicMillis() + search.limitMillis;
  let samples: Sample[] = [];
  const total = (of: (sample: Sample) => number): number => sum(samples.map(of));
  const mayRead = (): boolean =>
    nodeClock.monotonicMillis() < deadline && total(({ bytes }) => bytes) < MAX_SAMPLED_BYTES;

  // First pass: jump from prefix to prefix, and read one page of each.
  let from: Buffer | undefined = ALL_KEYS.key;
  while (from !== undefined && samples.length < MAX_PREFIXES && mayRead()) {
    const prefix = await firstPrefix(from, search);
    from = undefined;
    if (prefix === undefined) break;
    const sample = new Sample(prefix);
    await sample.readPage(search);
    // A key with few parts has a short prefix, which can include prefixes that were found earlier,
    // as `/app/` includes `/app/db/`. Drop those, so that no key is counted twice.
    const isIncluded = (other: Sample) => other.prefix.subarray(0, prefix.length).equals(prefix);
    samples = [...samples.filter((other) => !isIncluded(other)), sample];
    const { rangeEnd } = prefixRange(prefix);
    if (!rangeEnd.equals(ALL_KEYS.rangeEnd)) from = rangeEnd;
  }

  // Second pass: read more pages of all prefixes in turn, as long as the bounds allow.
  const isOpen = ({ keys, sampledKeys }: Sample) => sampledKeys < Math.min(keys, MAX_SAMPLED_KEYS);
  while (mayRead() && samples.some(isOpen)) {
    for (const sample of samples.filter(isOpen)) if (mayRead()) await sample.readPage(search);
  }

  // Scale the estimates down if together they exceed what the database can hold.
  const room = Math.max(0, search.usedBytes - total(({ bytes }) => bytes));
  const estimatedBytes = total(({ unreadBytes }) => unreadBytes);
  const scale = Math.min(1, room / Math.max(1, estimatedBytes));
  const bytesOf = ({ bytes, unreadBytes }: Sample) => bytes + Math.floor(scale * unreadBytes);
  const ranges = samples.map((sample): RangeFacts => {
    const { prefix, keys, sampledKeys } = sample;
    const oldBytes = Math.min(sample.oldBytes, room);
    return { prefix: shownKey(prefix), keys, bytes: bytesOf(sample), sampledKeys, oldBytes };
  });
  const currentKeys = {
    keys: total(({ keys }) => keys),
    bytes: total(bytesOf),
    sampledKeys: total(({ sampledKeys }) => sampledKeys),
  };
  const oldest = ranges
    .toSorted((a, b) => (b.oldBytes ?? 0) - (a.oldBytes ?? 0))
    .slice(0, SHOWN_RANGES);
  return {
    ranges: ranges
      .sort((a, b) => b.bytes - a.bytes)
      .filter((each, at) => at < SHOWN_RANGES || (each.oldBytes && oldest.includes(each))),
    currentKeys: from === undefined ? currentKeys : undefined,
  };
}

/** Returns the prefix of the first key that is not before `key`; undefined if there is none. */
async function firstPrefix(
  key: Buffer,
  { client, callOptions }: RangeSearch,
): Promise<Buffer | undefined> {
  const request = { ...ALL_KEYS, key, limit: 1, keysOnly: true, serializable: true };
  const [first] = (await client.kv.range(request, callOptions())).kvs;
  if (first === undefined) return undefined;
  const text = first.key.toString('latin1');
  // A key such as `/leader` must not make one range of all keys.
  const prefix = prefixOf(text, '/', DEPTH);
  return Buffer.from(prefix.length > 1 ? prefix : topOf(text), 'latin1');
}

import { shownKey } from '../../cli/printers/shown-value.js';
import type { CallOptions } from '../../client/caller.js';
import type { Client } from '../../client/client.js';
import { prefixOf } from '../../offline/disk-usage.js';
import { nodeClock } from '../../platform/node-clock.js';
import { ALL_KEYS, prefixRange, type SourceRange } from '../../sources/source.js';
import type { RangeFacts } from '../facts.js';

/** Bounds of the search, so that it puts little load on the member. */
const MAX_PREFIXES = 100;
const MAX_MILLIS = 1000;
const MAX_SAMPLED_BYTES = 16 * 1024 * 1024;
/** Number of keys to read per prefix. The size of the whole prefix is estimated from them. */
const SAMPLED_KEYS = 2;
/** Number of key parts that form a prefix, as in `data du`. */
const DEPTH = 2;
const SHOWN_RANGES = 5;

/**
 * Estimates which prefixes have the most bytes. For each prefix, asks one member for the key count
 * and for the first few keys with their values. Keys without a separator are grouped by their first
 * character.
 */
export async function largestRanges(
  client: Client,
  callOptions: () => CallOptions,
): Promise<readonly RangeFacts[]> {
  const found: RangeFacts[] = [];
  const deadline = nodeClock.monotonicMillis() + MAX_MILLIS;
  let sampledBytes = 0;
  let rest: SourceRange = ALL_KEYS;
  while (found.length < MAX_PREFIXES && nodeClock.monotonicMillis() < deadline) {
    const sample = { ...rest, limit: SAMPLED_KEYS, serializable: true };
    const { kvs } = await client.kv.range(sample, callOptions());
    const [first] = kvs;
    if (first === undefined) break;
    const key = first.key.toString('latin1');
    const prefix = Buffer.from(prefixOf(key, '/', DEPTH) || key.slice(0, 1), 'latin1');
    const range = prefixRange(prefix);
    const counted = { ...range, countOnly: true, serializable: true };
    const { count } = await client.kv.range(counted, callOptions());
    const alike = kvs.filter((each) => each.key.subarray(0, prefix.length).equals(prefix));
    const sizes = alike.map((each) => each.key.length + each.value.length);
    const bytes = sizes.reduce((sum, size) => sum + size, 0);
    found.push({
      prefix: shownKey(prefix),
      keys: count,
      bytes: Math.round((bytes / alike.length) * count),
    });
    sampledBytes += bytes;
    if (sampledBytes > MAX_SAMPLED_BYTES || range.rangeEnd.equals(ALL_KEYS.rangeEnd)) break;
    rest = { key: range.rangeEnd, rangeEnd: ALL_KEYS.rangeEnd };
  }
  return found.sort((a, b) => b.bytes - a.bytes).slice(0, SHOWN_RANGES);
}

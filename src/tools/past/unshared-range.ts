import { FROM_KEY_END } from '../../base/key-range.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import type { FeedRange } from '../../client/feed/revision-feed.js';

/** The range lacks only keys that have this many bytes 0xff in a row, at its very end. */
const HIGHEST_BYTES = 1024;
const RANDOM_BYTES = 8;

/**
 * Returns a range with the same keys that no other watch has, or undefined if there is none, as for a
 * single key. etcd's gRPC proxy merges the watches of equal ranges as soon as each has had one batch of
 * old events, and the one that is behind then silently skips to the other.
 */
export function unsharedRange({ key, rangeEnd }: FeedRange): FeedRange | undefined {
  const last = rangeEnd.at(-1) ?? 0;
  const isOpen = rangeEnd.equals(FROM_KEY_END);
  if (last === 0 && !isOpen) return undefined;
  const below = isOpen ? [] : [rangeEnd.subarray(0, -1), Buffer.of(last - 1)];
  const end = [...below, Buffer.alloc(HIGHEST_BYTES, 0xff), nodeRandom.bytes(RANDOM_BYTES)];
  return { key, rangeEnd: Buffer.concat(end) };
}

import { FROM_KEY_END, prefixEnd } from '../base/key-range.js';
import type { RangeRequest, RangeResponse } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { KeyValue } from '../protocol/proto/gen/mvccpb/kv.js';

/** The first page is small, because many callers stop at the first key that they look for. */
const FIRST_PAGE_KEYS = 20;
const PAGE_KEYS = 500;
/** A range with more keys than this is read in parts. */
const UNCUT_KEYS = 4_000;

/** Reads from the cluster. */
export type ReadRange = (request: Partial<RangeRequest>) => Promise<RangeResponse>;

/** Without a revision, each page shows the keys as they are when it is read. */
export type ScanRequest = Pick<RangeRequest, 'key' | 'rangeEnd'> &
  Partial<Pick<RangeRequest, 'revision' | 'serializable'>>;

/**
 * Yields the keys of a range without their values, in order and in pages.
 *
 * Use this in place of a revision filter. With a filter, etcd ignores the limit until it has read
 * the whole range, and before 3.7 it then holds all values in memory, even if only keys are wanted.
 */
export async function* scanKeys(
  read: ReadRange,
  request: ScanRequest,
  firstPage: number = FIRST_PAGE_KEYS,
): AsyncGenerator<readonly KeyValue[]> {
  for (let { key } = request, limit = firstPage; ; limit = PAGE_KEYS) {
    const { kvs, count, more } = await read({ ...request, key, limit, keysOnly: true });
    yield kvs;
    const last = kvs.at(-1)?.key;
    if (!more || last === undefined) return;
    key = Buffer.concat([last, FROM_KEY_END]);
    // For each page, etcd counts all keys up to the end of the range, so that end must be near.
    const cut = count > UNCUT_KEYS ? cutAfter(last, request.rangeEnd) : undefined;
    if (cut === undefined) continue;
    yield* scanKeys(read, { ...request, key, rangeEnd: cut }, PAGE_KEYS);
    key = cut;
  }
}

/** Returns the end of the shortest prefix of a key that ends before the range does. */
function cutAfter(key: Buffer, rangeEnd: Buffer): Buffer | undefined {
  for (let length = 1; length <= key.length; length++) {
    const cut = prefixEnd(key.subarray(0, length));
    if (cut.equals(FROM_KEY_END)) continue;
    if (rangeEnd.equals(FROM_KEY_END) || cut.compare(rangeEnd) < 0) return cut;
  }
  return undefined;
}

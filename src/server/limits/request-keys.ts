import { EMPTY_BYTES, keyText } from '../../base/bytes.js';
import { boundsOf, type RangeBounds } from '../../base/range-bounds.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import type {
  DeleteRangeRequest,
  RangeRequest,
  TxnRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { limitOf } from '../../protocol/proto/requests/range-rules.js';
import { type RpcDefinition, SERVICES } from '../../protocol/proto/services.js';

/** Keys that a request names. */
export interface RequestSpan extends RangeBounds {
  /** The request returns or deletes at most this many of them. */
  readonly mostKeys: number;
}

const ANY_NUMBER = Number.POSITIVE_INFINITY;

/** Returns the keys that `key` and `range_end` of a request select. */
export function spanOf(key: Buffer, rangeEnd: Buffer = EMPTY_BYTES, mostKeys = 0): RequestSpan {
  const { start, end } = boundsOf({ key, rangeEnd });
  return { start, end, mostKeys: rangeEnd.length === 0 ? Math.min(mostKeys, 1) : mostKeys };
}

function ofRange(request: RangeRequest): RequestSpan[] {
  return [spanOf(request.key, request.rangeEnd, request.countOnly ? 0 : limitOf(request))];
}

function ofDelete({ key, rangeEnd }: DeleteRangeRequest): RequestSpan[] {
  return [spanOf(key, rangeEnd, ANY_NUMBER)];
}

/** Both branches count, because it is not yet known which one will run. */
function ofTxn({ compare, success, failure }: TxnRequest): RequestSpan[] {
  const operations = [...success, ...failure].flatMap(({ request }): RequestSpan[] => {
    if (request === undefined) return [];
    if (request.$case === 'requestRange') return ofRange(request.value);
    if (request.$case === 'requestDeleteRange') return ofDelete(request.value);
    return request.$case === 'requestTxn' ? ofTxn(request.value) : [spanOf(request.value.key)];
  });
  return [...compare.map(({ key, rangeEnd }) => spanOf(key, rangeEnd)), ...operations];
}

/** The keys of a lock or an election begin with its name and a slash. */
function ofName({ name }: { readonly name: Buffer }): RequestSpan[] {
  const text = keyText(name);
  return [{ start: `${text}/`, end: `${text}0`, mostKeys: 0 }];
}

function reader<Request, Response>(
  { path, request }: RpcDefinition<Request, Response>,
  spans: (request: Request) => RequestSpan[],
): [string, (bytes: Buffer) => RequestSpan[]] {
  return [path, (bytes) => spans(request.decode(bytes))];
}

const { kv, lock, election } = SERVICES;

const READERS = new Map([
  reader(kv.range, ofRange),
  reader(kv.rangeStream, ofRange),
  reader(kv.put, ({ key }) => [spanOf(key)]),
  reader(kv.deleteRange, ofDelete),
  reader(kv.txn, ofTxn),
  reader(lock.lock, ofName),
  reader(lock.unlock, ({ key }) => [spanOf(key)]),
  reader(election.campaign, ofName),
  reader(election.leader, ofName),
  reader(election.observe, ofName),
  reader(election.proclaim, ({ leader }) => (leader === undefined ? [] : [spanOf(leader.key)])),
  reader(election.resign, ({ leader }) => (leader === undefined ? [] : [spanOf(leader.key)])),
]);

/** Returns the keys that an encoded request names. */
export function requestSpans(path: string, bytes: Buffer): readonly RequestSpan[] {
  try {
    return READERS.get(path)?.(bytes) ?? [];
  } catch (error) {
    // The service refuses a malformed request.
    if (error instanceof DecodeError) return [];
    throw error;
  }
}

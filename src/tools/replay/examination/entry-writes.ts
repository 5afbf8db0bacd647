import { decodeLoggedRequest, StoreWriteError } from '../../../member/apply/store-request.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import {
  DeleteRangeRequest,
  PutRequest,
  type RequestOp,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import type { InternalRequest } from '../../../protocol/proto/hot/internal-request.js';
import { EntryType } from '../../../raft/types.js';

export type Write = Extract<RequestOp['request'], { $case: 'requestPut' | 'requestDeleteRange' }>;

/** Returns undefined for an entry without a request that this program knows. */
export function requestIn({ type, data }: EntryFields): InternalRequest | undefined {
  if (type !== EntryType.Normal || data.length === 0) return undefined;
  try {
    return decodeLoggedRequest(data);
  } catch (error) {
    if (error instanceof DecodeError || error instanceof StoreWriteError) return undefined;
    throw error;
  }
}

/**
 * Returns a put, a deletion or a transaction as a transaction, and undefined for other requests.
 * @throws DecodeError
 */
export function asTransaction({ kind, request }: InternalRequest): TxnRequest | undefined {
  const only = (write: Write) => ({ compare: [], success: [{ request: write }], failure: [] });
  if (kind === 'put') return only({ $case: 'requestPut', value: PutRequest.decode(request) });
  if (kind === 'deleteRange') {
    return only({ $case: 'requestDeleteRange', value: DeleteRangeRequest.decode(request) });
  }
  return kind === 'txn' ? TxnRequest.decode(request) : undefined;
}

/** Yields the writes of both branches, each in the order in which they would be made. */
export function* writesOf({ success, failure }: TxnRequest): Generator<Write> {
  for (const { request } of [...success, ...failure]) {
    if (request?.$case === 'requestTxn') yield* writesOf(request.value);
    else if (request !== undefined && request.$case !== 'requestRange') yield request;
  }
}

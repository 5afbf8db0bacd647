import type {
  PutRequest,
  RequestOp,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';

/** Estimated number of bytes that a put adds to the backend besides its key and value. */
const PUT_OVERHEAD = 256;

/**
 * Returns the estimated number of bytes that a put adds to the backend (etcd:
 * server/storage/quota.go).
 */
export function putCost({ key, value }: Pick<PutRequest, 'key' | 'value'>): number {
  return PUT_OVERHEAD + key.length + value.length;
}

/**
 * Returns the estimated number of bytes that a transaction adds to the backend. This is the
 * estimate for its larger branch, including nested transactions.
 */
export function txnCost({ success, failure }: TxnRequest): number {
  return Math.max(branchCost(success), branchCost(failure));
}

function branchCost(operations: readonly RequestOp[]): number {
  let cost = 0;
  for (const { request } of operations) {
    if (request?.$case === 'requestPut') {
      cost += putCost(request.value);
    } else if (request?.$case === 'requestTxn') {
      cost += txnCost(request.value);
    }
  }
  return cost;
}

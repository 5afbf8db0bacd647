import type { RequestOp, TxnRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';

/**
 * Whether a transaction only reads, so that it need not go through the log: every operation of both
 * branches is a range. As in etcd, a nested transaction counts as a write even if it only reads.
 */
export function isReadOnlyTxn(request: TxnRequest): boolean {
  return everyOperation(request, ({ request: operation }) => operation?.$case === 'requestRange');
}

/**
 * Whether a read-only transaction may be answered from the local state: all its ranges are
 * serializable. This includes a transaction that has only compares, whose result may therefore be
 * stale.
 */
export function isSerializableTxn(request: TxnRequest): boolean {
  return everyOperation(
    request,
    ({ request: operation }) => operation?.$case === 'requestRange' && operation.value.serializable,
  );
}

function everyOperation(request: TxnRequest, test: (operation: RequestOp) => boolean): boolean {
  return request.success.every(test) && request.failure.every(test);
}

import * as rpc from './gen/etcdserverpb/rpc.js';
import { serverStream, unary } from './rpc-definition.js';

/**
 * The methods of etcdserverpb.KV. They have their own file, because many processes need no other
 * service.
 */
export const KV_METHODS = {
  range: unary('/etcdserverpb.KV/Range', rpc.RangeRequest, rpc.RangeResponse),
  rangeStream: serverStream(
    '/etcdserverpb.KV/RangeStream',
    rpc.RangeRequest,
    rpc.RangeStreamResponse,
  ),
  put: unary('/etcdserverpb.KV/Put', rpc.PutRequest, rpc.PutResponse),
  deleteRange: unary(
    '/etcdserverpb.KV/DeleteRange',
    rpc.DeleteRangeRequest,
    rpc.DeleteRangeResponse,
  ),
  txn: unary('/etcdserverpb.KV/Txn', rpc.TxnRequest, rpc.TxnResponse),
  compact: unary('/etcdserverpb.KV/Compact', rpc.CompactionRequest, rpc.CompactionResponse),
} as const;

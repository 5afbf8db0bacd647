import type {
  CompactionRequest,
  CompactionResponse,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { RangeResponse as RangeResponseCodec } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { KV_METHODS as kv } from '../protocol/proto/kv-methods.js';
import type { CallOptions, RpcCaller } from './caller.js';
import { requestOf, type TextFields } from './request-fields.js';

/** Calls of etcdserverpb.KV. Fields omitted from a request have their default values. */
export class KvClient {
  readonly #caller: RpcCaller;

  constructor(caller: RpcCaller) {
    this.#caller = caller;
  }

  range(request: TextFields<RangeRequest>, options?: CallOptions): Promise<RangeResponse> {
    return this.#caller.call(kv.range, requestOf(request), options);
  }

  /** Reads a range with RangeStream (etcd 3.7) and joins the parts into one response. */
  async rangeStream(
    request: TextFields<RangeRequest>,
    options?: CallOptions,
  ): Promise<RangeResponse> {
    const merged = RangeResponseCodec.create();
    for await (const { rangeResponse } of this.#caller.serverStream(
      kv.rangeStream,
      requestOf(request),
      options,
    )) {
      if (rangeResponse === undefined) continue;
      // Only the last message has a header.
      merged.header = rangeResponse.header ?? merged.header;
      merged.more = rangeResponse.more;
      merged.count = rangeResponse.count;
      for (const keyValue of rangeResponse.kvs) {
        merged.kvs.push(keyValue);
      }
    }
    return merged;
  }

  put(request: TextFields<PutRequest>, options?: CallOptions): Promise<PutResponse> {
    return this.#caller.call(kv.put, requestOf(request), options);
  }

  deleteRange(
    request: TextFields<DeleteRangeRequest>,
    options?: CallOptions,
  ): Promise<DeleteRangeResponse> {
    return this.#caller.call(kv.deleteRange, requestOf(request), options);
  }

  txn(request: Partial<TxnRequest>, options?: CallOptions): Promise<TxnResponse> {
    return this.#caller.call(kv.txn, request, options);
  }

  compact(request: Partial<CompactionRequest>, options?: CallOptions): Promise<CompactionResponse> {
    return this.#caller.call(kv.compact, request, options);
  }
}

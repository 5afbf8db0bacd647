import { EMPTY_BYTES } from '../../../../base/bytes.js';
import type { CallContext, RpcMethod } from '../../../../protocol/grpc/transport.js';
import { GrpcCode, RpcError } from '../../../../protocol/proto/errors.js';
import {
  CompactionRequest,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../../protocol/proto/services.js';
import type { ServerMetrics } from '../../../metrics/server-metrics.js';
import { tokenOf } from '../../../services/callers.js';
import { decodeRequest } from '../../../services/methods.js';
import type { WireRange } from '../../cluster/namespace.js';
import type { KvCall } from './kv-call.js';
import type { RangeCache } from './range-cache.js';
import { writtenRanges } from './written-ranges.js';

const { kv } = SERVICES;

/** The proxy's etcdserverpb.KV service. Repeated serializable reads are served from a cache. */
export function kvService(
  call: KvCall,
  cache: RangeCache,
  metrics: ServerMetrics['grpcProxy'],
): RpcMethod[] {
  const service = new KvService(call, cache, metrics);
  const unary = (
    { path }: { readonly path: string },
    handle: (request: Buffer, context: CallContext) => Promise<Buffer>,
  ): RpcMethod => ({ path, kind: 'unary', handle });
  return [
    unary(kv.range, (request, context) => service.range(request, context)),
    unary(kv.put, (request, context) => service.put(request, context)),
    unary(kv.deleteRange, (request, context) => service.deleteRange(request, context)),
    unary(kv.txn, (request, context) => service.txn(request, context)),
    unary(kv.compact, (request, context) => service.compact(request, context)),
    {
      path: kv.rangeStream.path,
      kind: 'serverStream',
      handle: (stream) =>
        stream.end(
          new RpcError(GrpcCode.Unimplemented, 'RangeStream is not supported by the gRPC proxy'),
        ),
    },
  ];
}

class KvService {
  readonly #call: KvCall;
  readonly #metrics: ServerMetrics['grpcProxy'];
  readonly #cache: RangeCache;

  constructor(call: KvCall, cache: RangeCache, metrics: ServerMetrics['grpcProxy']) {
    this.#call = call;
    this.#cache = cache;
    this.#metrics = metrics;
  }

  async range(bytes: Buffer, context: CallContext): Promise<Buffer> {
    const request = decodeRequest((input) => RangeRequest.decode(input), bytes);
    const token = tokenOf(context) ?? '';
    if (request.serializable) {
      const cached = this.#find(request, token);
      if (cached !== undefined) return cached;
    }
    const read = this.#cache.begin(request, token);
    let response: Buffer | undefined;
    try {
      response = await this.#call(kv.range.path, bytes, context);
      return response;
    } finally {
      this.#cache.finish(read, response);
      this.#countKeys();
    }
  }

  put(bytes: Buffer, context: CallContext): Promise<Buffer> {
    const { key } = decodeRequest((input) => PutRequest.decode(input), bytes);
    return this.#write(kv.put.path, bytes, context, [{ key, rangeEnd: EMPTY_BYTES }]);
  }

  deleteRange(bytes: Buffer, context: CallContext): Promise<Buffer> {
    const request = decodeRequest((input) => DeleteRangeRequest.decode(input), bytes);
    return this.#write(kv.deleteRange.path, bytes, context, [request]);
  }

  /**
   * Removes the written keys and also the compared keys from the cache, because a failed comparison
   * can mean that a cached value is outdated.
   */
  txn(bytes: Buffer, context: CallContext): Promise<Buffer> {
    const request = decodeRequest((input) => TxnRequest.decode(input), bytes);
    const written = [...request.success, ...request.failure].flatMap(writtenRanges);
    return this.#write(kv.txn.path, bytes, context, [...written, ...request.compare]);
  }

  async compact(bytes: Buffer, context: CallContext): Promise<Buffer> {
    const { revision } = decodeRequest((input) => CompactionRequest.decode(input), bytes);
    const response = await this.#call(kv.compact.path, bytes, context);
    this.#cache.compacted(revision);
    return response;
  }

  #find(request: RangeRequest, token: string): Buffer | undefined {
    let isHit = true;
    try {
      const cached = this.#cache.find(request, token);
      isHit = cached !== undefined;
      return cached;
    } finally {
      (isHit ? this.#metrics.cacheHits : this.#metrics.cacheMisses).inc();
    }
  }

  async #write(
    path: string,
    bytes: Buffer,
    context: CallContext,
    ranges: readonly WireRange[],
  ): Promise<Buffer> {
    try {
      return await this.#call(path, bytes, context);
    } finally {
      for (const range of ranges) this.#cache.written(range);
      this.#countKeys();
    }
  }

  #countKeys(): void {
    this.#metrics.cacheKeys.set(this.#cache.size);
  }
}

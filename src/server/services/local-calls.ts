import { asBuffer } from '../../base/bytes.js';
import { type CallContext, joinResponse, type RpcMethod } from '../../protocol/grpc/transport.js';
import { etcdError } from '../../protocol/proto/errors.js';
import {
  WatchCreateRequest,
  WatchRequest,
  WatchResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type RpcDefinition, SERVICES } from '../../protocol/proto/services.js';
import type {
  RecipeOptions,
  RecipeStore,
  WatchedEvents,
  WatchedRange,
} from '../../protocol/recipes/store.js';
import { LocalStream } from './local-stream.js';

/** Signal for calls that are never cancelled. */
const NEVER_ABORTED = new AbortController().signal;

/**
 * Calls methods of other services on behalf of a client. The calls run through the same handlers
 * with the client's metadata, so that permissions, quota and request checks apply.
 */
export class LocalCalls {
  readonly #methods: ReadonlyMap<string, RpcMethod>;

  constructor(methods: readonly RpcMethod[]) {
    this.#methods = new Map(methods.map((method) => [method.path, method]));
  }

  /** @throws the handler's error; EtcdError ContextCanceled if the signal was already aborted */
  async call<Request, Response>(
    { path, request: codec, response }: RpcDefinition<Request, Response, 'unary'>,
    request: Partial<Request>,
    client: CallContext,
    { signal }: RecipeOptions = {},
  ): Promise<Response> {
    const method = this.#methods.get(path);
    if (method?.kind !== 'unary') throw new Error(`no local method ${path}`);
    if (signal?.aborted) throw etcdError('ContextCanceled');
    const context: CallContext = { ...onBehalfOf(client, path), signal: signal ?? NEVER_ABORTED };
    const bytes = asBuffer(codec.encode(codec.create(request)).finish());
    return response.decode(joinResponse(await method.handle(bytes, context)));
  }

  /** Returns the store that locks and elections use, on behalf of `client`. */
  recipeStore(client: CallContext): RecipeStore {
    const { kv } = SERVICES;
    return {
      range: (request, options) => this.call(kv.range, request, client, options),
      deleteRange: (request, options) => this.call(kv.deleteRange, request, client, options),
      txn: (request, options) => this.call(kv.txn, request, client, options),
      watch: (range, options) => this.#watch(range, client, options),
    };
  }

  async *#watch(
    range: WatchedRange,
    client: CallContext,
    { signal }: RecipeOptions,
  ): AsyncGenerator<WatchedEvents> {
    const { path } = SERVICES.watch.watch;
    const method = this.#methods.get(path);
    if (method === undefined || method.kind === 'unary') throw new Error(`no local method ${path}`);
    if (signal?.aborted) return;
    const stream = new LocalStream(onBehalfOf(client, path), signal);
    method.handle(stream);
    const value = WatchCreateRequest.create(range);
    const request = WatchRequest.create({ requestUnion: { $case: 'createRequest', value } });
    stream.request(asBuffer(WatchRequest.encode(request).finish()));
    for await (const bytes of stream) {
      const { header, events, canceled, compactRevision, cancelReason } =
        WatchResponse.decode(bytes);
      if (canceled) throw compactRevision === 0 ? new Error(cancelReason) : etcdError('Compacted');
      if (events.length > 0) yield { header, events };
    }
  }
}

/** Returns the context for a call of another method, with the client's identity and deadline. */
function onBehalfOf(client: CallContext, method: string): Omit<CallContext, 'signal'> {
  const { metadata, peer, account, commonName, deadlineMillis } = client;
  const identified = (username: string): void => client.identified?.(username);
  return { method, metadata, peer, account, commonName, deadlineMillis, identified };
}

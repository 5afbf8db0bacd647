import { EMPTY_BYTES } from '../../base/bytes.js';
import { shownKey } from '../../base/shown-key.js';
import { keepAliveOnce } from '../../client/lease-keep-alive.js';
import { isReadOnlyTxn, isSerializableTxn } from '../../member/apply/kv/is-read-only.js';
import type { Caller } from '../../member/auth/caller.js';
import { USER_CHANGES } from '../../protocol/grpc/late-error.js';
import {
  type CallContext,
  LargeMessage,
  type ResponseMessage,
  type RpcMethod,
  type ServerStream,
  type StreamHandler,
} from '../../protocol/grpc/transport.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import {
  LeaseKeepAliveResponse,
  type LeaseStatus,
  RangeRequest,
  type RequestOp,
  type ResponseHeader,
  type TxnRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type RpcDefinition, SERVICES } from '../../protocol/proto/services.js';
import type { Callers } from '../services/callers.js';
import { decodeRequest } from '../services/methods.js';
import { OpenStreams } from '../services/open-streams.js';
import { txnWrites } from './copied-write.js';
import { notCopied, refusal } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { type FollowedKeys, prefixesText } from './followed-keys.js';
import type { ForwardedCall, Forwarder } from './forwarder.js';

const { kv, lease, maintenance, watch } = SERVICES;

const STREAMS_OF_KEYS: ReadonlySet<string> = new Set(
  [watch.watch, kv.rangeStream, maintenance.snapshot].map(({ path }) => path),
);

/** Answers a call before the promotion. `local` carries the call out on this cluster's data. */
type Handler = (
  bytes: Buffer,
  context: CallContext,
  local: () => Promise<ResponseMessage>,
) => Promise<ResponseMessage>;

interface Headed {
  header: ResponseHeader | undefined;
}

/** How to forward a call. */
interface Forwarding<Response>
  extends Omit<ForwardedCall<Response>, 'authorize' | 'send' | 'signal'> {
  readonly authorize: (caller: Caller) => void | Promise<void>;
  /** Checks whether the caller may see the response. */
  readonly inspect?: (caller: Caller, response: Response) => void | Promise<void>;
}

/** What the methods of a member do until its cluster is promoted. */
export class FollowingMethods {
  readonly #parts: FollowParts;
  readonly #forwarder: Forwarder;
  readonly #callers: Callers;
  readonly #streams = new OpenStreams();

  constructor(parts: FollowParts, forwarder: Forwarder, callers: Callers) {
    this.#parts = parts;
    this.#forwarder = forwarder;
    this.#callers = callers;
    const { following } = parts.member;
    let { copy } = following.state;
    following.onChange(() => {
      if (following.state.copy !== copy) this.#streams.endAll(notCopied());
      copy = following.state.copy;
    });
  }

  wrap(methods: readonly RpcMethod[]): RpcMethod[] {
    const { following } = this.#parts.member;
    const handlers = new Map([...this.#keyHandlers(), ...this.#leaseHandlers()]);
    for (const { path } of USER_CHANGES) {
      handlers.set(path, async () => {
        throw refusal('users and roles are copied from the source; change them there');
      });
    }
    return methods.flatMap((method): RpcMethod[] => {
      if (method.kind !== 'unary') {
        if (!STREAMS_OF_KEYS.has(method.path)) return [method];
        return this.#streams.track([
          { ...method, handle: this.#ofCopy(method.path, method.handle) },
        ]);
      }
      const handler = handlers.get(method.path);
      if (handler === undefined) return [method];
      const handle: typeof method.handle = (bytes, context) =>
        following.isPromoted
          ? method.handle(bytes, context)
          : handler(bytes, context, async () => method.handle(bytes, context));
      return [{ ...method, handle }];
    });
  }

  /** Renews a lease at the source. Returns its TTL, or undefined if the lease is ours by now. */
  async renew(ID: bigint, context: CallContext): Promise<number | undefined> {
    const { member, source } = this.#parts;
    if (member.following.isPromoted) return undefined;
    const response = await this.#forwarder.forward({
      authorize: async () => this.#requireLeaseWrite(await this.#callers.known(context), ID),
      send: () =>
        source.explained(keepAliveOnce(source.caller, ID, source.options)).catch(async (error) => {
          if (!isEtcdError(error, 'LeaseNotFound')) throw error;
          const header = { ...member.header(), ...(await source.position()) };
          return LeaseKeepAliveResponse.create({ header, ID });
        }),
      isTakenOver: () => false,
      renews: ID,
      signal: context.signal,
    });
    return response?.TTL;
  }

  #keyHandlers(): [string, Handler][] {
    const { member, keys, source } = this.#parts;
    const { authorizer } = member;
    const forwardTxn = this.#forwarding(kv.txn, (request) => {
      const named = partsOf(request);
      return {
        authorize: async (caller) => {
          authorizer.requireTxn(caller, request);
          requireFollowed(keys, named);
          for (const { lease: id = 0n } of named) await this.#requireLeaseWrite(caller, id);
        },
        writesOf: (response) => txnWrites(request, response),
        needsSpace: named.some((part) => 'lease' in part),
      };
    });
    const txn: Handler = async (bytes, context, local) => {
      const request = decodeRequest(kv.txn.request.decode, bytes);
      if (!isReadOnlyTxn(request)) return forwardTxn(bytes, context, local);
      return this.#read(isSerializableTxn(request), context, local);
    };
    const range: Handler = async (bytes, context, local) =>
      this.#read(decodeRequest(RangeRequest.decode, bytes).serializable, context, local);
    const hash: Handler = (_bytes, context, local) => this.#read(true, context, local);
    const compact: Handler = async (bytes, context, local) => {
      await member.linearizableRead();
      await this.#callers.admin(context);
      // A full copy cannot catch up. It needs the space for itself, also without a source.
      if (this.#forwarder.isFull) {
        this.#forwarder.requireCopy();
        return local();
      }
      // The source must not remove changes that the copy still needs.
      await this.#forwarder.catchUp(context.signal);
      if (member.following.isPromoted) return local();
      await this.#forwarder.requireHistory();
      await source.call(kv.compact, decodeRequest(kv.compact.request.decode, bytes));
      await this.#forwarder.catchUp(context.signal);
      return local().catch((error: unknown) => {
        // The leader has seen the compaction at the source first.
        if (!isEtcdError(error, 'Compacted')) throw error;
        return member.encodeHeaderResponse(member.store.currentRevision);
      });
    };
    const put = this.#forwarding(kv.put, (request) => ({
      authorize: (caller) => {
        authorizer.requirePut(caller, request);
        requireFollowed(keys, [request]);
        return this.#requireLeaseWrite(caller, request.lease);
      },
      writesOf: () => [request],
      needsSpace: true,
    }));
    const deleteRange = this.#forwarding(kv.deleteRange, (request) => ({
      authorize: (caller) => {
        authorizer.requireDelete(caller, request);
        requireFollowed(keys, [request]);
      },
      writesOf: ({ deleted }) => (deleted > 0 ? [request] : []),
    }));
    return [
      [kv.range.path, range],
      [kv.put.path, put],
      [kv.deleteRange.path, deleteRange],
      [kv.txn.path, txn],
      [kv.compact.path, compact],
      [maintenance.hash.path, hash],
      [maintenance.hashKV.path, hash],
    ];
  }

  #leaseHandlers(): [string, Handler][] {
    const { authorizer, lessor } = this.#parts.member;
    const grant = this.#forwarding(lease.leaseGrant, () => ({
      authorize: (caller) => authorizer.requireIdentity(caller),
      isTakenOver: ({ ID }) => lessor.has(ID),
      needsSpace: true,
    }));
    const revoke = this.#forwarding(lease.leaseRevoke, ({ ID }) => ({
      authorize: (caller) => this.#requireLeaseWrite(caller, ID),
      isTakenOver: () => !lessor.has(ID),
    }));
    const timeToLive = this.#forwarding(lease.leaseTimeToLive, () => ({
      authorize: (caller) => authorizer.requireIdentity(caller),
      inspect: (caller, { keys }) => {
        for (const key of keys) authorizer.requireRead(caller, key);
      },
      isTakenOver: () => false,
    }));
    const list = this.#forwarding(lease.leaseLeases, () => ({
      authorize: (caller) => authorizer.requireIdentity(caller),
      inspect: (caller, { leases }) => this.#requireLeasesRead(caller, leases),
      isTakenOver: () => false,
    }));
    return [
      [lease.leaseGrant.path, grant],
      [lease.leaseRevoke.path, revoke],
      [lease.leaseTimeToLive.path, timeToLive],
      [lease.leaseLeases.path, list],
    ];
  }

  #forwarding<Request, Response extends Headed>(
    method: RpcDefinition<Request, Response, 'unary'>,
    plan: (request: Request) => Forwarding<Response>,
  ): Handler {
    return async (bytes, context, local) => {
      const request = decodeRequest(method.request.decode, bytes);
      const { authorize, inspect, ...call } = plan(request);
      const response = await this.#forwarder.forward({
        ...call,
        authorize: async () => authorize(await this.#callers.of(context)),
        // The call is not cancelled with the client's, so that its revision becomes known.
        send: () => this.#parts.source.call(method, request),
        signal: context.signal,
      });
      if (response === undefined) return local();
      await inspect?.(await this.#callers.of(context), response);
      return method.response.encode(response).finish();
    };
  }

  /** A lease may also have keys at the source that are not copied. */
  async #requireLeaseWrite(caller: Caller, ID: bigint): Promise<void> {
    const { member, source } = this.#parts;
    member.authorizer.requireIdentity(caller);
    if (!member.auth.enabled || ID === 0n || member.auth.user(caller.username)?.isAdmin) return;
    const { keys } = await source.call(lease.leaseTimeToLive, { ID, keys: true });
    for (const key of keys) member.authorizer.requireWrite(caller, key);
  }

  /** The caller must be allowed to read the keys of all leases, and only the source knows them. */
  async #requireLeasesRead(caller: Caller, leases: readonly LeaseStatus[]): Promise<void> {
    const { member, source } = this.#parts;
    if (!member.auth.enabled || member.auth.user(caller.username)?.isAdmin) return;
    if (leases.length === 0 || (await source.listsLeasesForAnybody())) return;
    const ids = leases.map(({ ID }) => ID);
    for await (const { keys } of source.leaseTimes(ids, true)) {
      for (const key of keys) member.authorizer.requireRead(caller, key);
    }
  }

  async #read(
    isSerializable: boolean,
    { signal }: CallContext,
    local: () => Promise<ResponseMessage>,
  ): Promise<ResponseMessage> {
    const { following } = this.#parts.member;
    this.#forwarder.requireCopy();
    const { copy } = following.state;
    if (!isSerializable) await this.#forwarder.catchUp(signal);
    const response = await local();
    if (following.state.copy === copy) return response;
    // A new copy has begun in the meantime, so the read may have seen only a part of the keys.
    if (response instanceof LargeMessage) response.release();
    throw notCopied();
  }

  /** Serves a stream from the copy. A linearizable RangeStream first waits for the source. */
  #ofCopy(path: string, handle: StreamHandler): StreamHandler {
    return (stream) => {
      this.#forwarder.requireCopy();
      const isRead = path === kv.rangeStream.path && !this.#parts.member.following.isPromoted;
      handle(isRead ? this.#afterCatchUp(stream) : stream);
    };
  }

  /** Returns a stream that passes on its request, and what follows, when the copy is current. */
  #afterCatchUp(stream: ServerStream): ServerStream {
    let ready: Promise<void> | undefined;
    const later = (pass: () => void): void => {
      (ready ?? Promise.resolve()).then(pass).catch((error: unknown) => stream.end(error));
    };
    const catchUp = async (bytes: Buffer): Promise<void> => {
      if (decodeRequest(RangeRequest.decode, bytes).serializable) return;
      await this.#forwarder.catchUp(stream.context.signal);
    };
    return {
      context: stream.context,
      onMessage: (listener) =>
        stream.onMessage((bytes) => {
          if (ready !== undefined) return;
          ready = catchUp(bytes);
          later(() => listener(bytes));
        }),
      onHalfClose: (listener) => stream.onHalfClose(() => later(listener)),
      onClose: (listener) => stream.onClose(listener),
      send: (message, rest) => stream.send(message, rest),
      onDrain: (listener) => stream.onDrain(listener),
      end: (error) => stream.end(error),
    };
  }
}

interface NamedKeys {
  readonly key: Buffer;
  readonly rangeEnd?: Buffer;
  readonly lease?: bigint;
}

/** Returns the comparisons and operations of a transaction, nested ones included. */
function partsOf({ compare, success, failure }: TxnRequest): NamedKeys[] {
  const ofOperation = ({ request }: RequestOp): NamedKeys[] => {
    if (request === undefined) return [];
    return request.$case === 'requestTxn' ? partsOf(request.value) : [request.value];
  };
  return [...compare, ...success.flatMap(ofOperation), ...failure.flatMap(ofOperation)];
}

/** A write of other keys would be acknowledged, and then be missing from this cluster. */
function requireFollowed(keys: FollowedKeys, named: readonly NamedKeys[]): void {
  for (const { key, rangeEnd = EMPTY_BYTES } of named) {
    // The source refuses an empty key with the usual error.
    if (key.length === 0 || keys.isWritable(key, rangeEnd)) continue;
    const followed = prefixesText(keys.prefixes);
    throw refusal(`this cluster follows ${followed}, and cannot write ${shownKey(key)} yet`);
  }
}

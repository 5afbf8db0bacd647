import { EMPTY_BYTES, keyText } from '../../../../base/bytes.js';
import { errorMessage } from '../../../../base/errors.js';
import { prefixEnd } from '../../../../base/key-range.js';
import type { Logger } from '../../../../base/logger.js';
import type { Client } from '../../../../client/client.js';
import { Session } from '../../../../client/concurrency/session.js';
import type { CallContext } from '../../../../protocol/grpc/transport.js';
import { etcdError, GrpcCode, RpcError } from '../../../../protocol/proto/errors.js';
import {
  type Compare,
  Compare as CompareCodec,
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  type RequestOp,
  type ResponseOp,
  TxnRequest,
  TxnResponse,
} from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event_EventType, type KeyValue } from '../../../../protocol/proto/gen/mvccpb/kv.js';
import type { RpcDefinition } from '../../../../protocol/proto/services.js';
import { SERVICES } from '../../../../protocol/proto/services.js';
import { tokenOf } from '../../../services/callers.js';
import { decodeRequest } from '../../../services/methods.js';
import type { Namespace, WireRange } from '../../cluster/namespace.js';
import type { KvCall } from './kv-call.js';
import { answerCached, type LeasedKey, LeasedKeys, type ReadOrigin } from './leased-keys.js';
import { writtenRanges } from './written-ranges.js';

/** A client writes this value to a leasing key to ask the owner to delete that key. */
const REVOKE = Buffer.from('REVOKE');
/** Pause before a new session if the last one could not be opened or was lost. */
const RETRY_MILLIS = 1000;

/** After an error with one of these codes, it is unknown whether a write was applied. */
const UNANSWERED: ReadonlySet<GrpcCode> = new Set([
  GrpcCode.Canceled,
  GrpcCode.Unknown,
  GrpcCode.DeadlineExceeded,
  GrpcCode.Internal,
  GrpcCode.Unavailable,
]);

const { kv } = SERVICES;

export interface LeasingOptions {
  /** The keys under this prefix say who owns which key (`--experimental-leasing-prefix`). */
  readonly prefix: string;
  /** After this time the value of an owned key is read from the cluster again. */
  readonly cacheMaxAgeMillis: number;
  readonly namespace: Namespace;
  readonly client: Client;
  readonly logger: Logger;
  /** Ends the session when aborted. */
  readonly signal: AbortSignal;
}

/**
 * Answers linearizable reads of single keys from a cache, with the leasing protocol of etcd's
 * client library. A proxy writes a "leasing key" to the cluster for each key that it owns. Another
 * client that wants to write the owned key first sets the leasing key to `REVOKE` and waits until
 * the owner has deleted the leasing key. All writers of the owned keys must follow the protocol.
 */
export class Leasing {
  readonly #next: KvCall;
  readonly #options: LeasingOptions;
  readonly #prefix: Buffer;
  readonly #keys: LeasedKeys;
  #session: Session | undefined;

  constructor(next: KvCall, options: LeasingOptions) {
    this.#next = next;
    this.#options = options;
    this.#prefix = Buffer.from(options.prefix);
    this.#keys = new LeasedKeys(options.client.caller.clock);
    void this.#keepSession();
  }

  readonly call: KvCall = (path, request, context) => {
    switch (path) {
      case kv.range.path:
        return this.#read(request, context);
      case kv.put.path: {
        const value = decodeRequest((bytes) => PutRequest.decode(bytes), request);
        return this.#write({ request: { $case: 'requestPut', value } }, context);
      }
      case kv.deleteRange.path: {
        const value = decodeRequest((bytes) => DeleteRangeRequest.decode(bytes), request);
        return this.#write({ request: { $case: 'requestDeleteRange', value } }, context);
      }
      case kv.txn.path: {
        const value = decodeRequest((bytes) => TxnRequest.decode(bytes), request);
        return this.#write({ request: { $case: 'requestTxn', value } }, context);
      }
      default:
        return this.#next(path, request, context);
    }
  };

  async #read(bytes: Buffer, context: CallContext): Promise<Buffer> {
    const request = decodeRequest((input) => RangeRequest.decode(input), bytes);
    // Once the lease of the session is lost, other clients may write the cached keys without
    // asking.
    const session = this.#session?.lost.aborted === false ? this.#session : undefined;
    const name = keyText(request.key);
    const leased = this.#keys.get(name);
    const isPlain = request.rangeEnd.length === 0 && request.revision === 0 && name !== '';
    if (isPlain && session !== undefined && leased?.response !== undefined) {
      const response = this.#isFresh(leased, context)
        ? leased.response
        : await this.#readAgain(leased, request.key, context);
      return answerCached(response, request);
    }
    const mayLease = isPlain && !request.serializable && (leased?.writers ?? 0) === 0;
    if (session === undefined || !mayLease || !this.#keys.mayLease(name)) {
      return this.#next(kv.range.path, bytes, context);
    }
    const response = await this.#lease(request.key, session, context);
    return answerCached(response, request);
  }

  /**
   * The leasing protocol does not report changed permissions or writers that ignore it. So a cached
   * value serves only the token that has read it, and only for a limited time.
   */
  #isFresh({ origin }: LeasedKey, context: CallContext): boolean {
    const { token, atMillis } = this.#originOf(context);
    return origin?.token === token && atMillis - origin.atMillis < this.#options.cacheMaxAgeMillis;
  }

  #originOf(context: CallContext): ReadOrigin {
    const atMillis = this.#options.client.caller.clock.monotonicMillis();
    return { token: tokenOf(context) ?? '', atMillis };
  }

  async #readAgain(leased: LeasedKey, key: Buffer, context: CallContext): Promise<RangeResponse> {
    const { version } = leased;
    const origin = this.#originOf(context);
    const response = await callWith(this.#next, kv.range, { key }, context);
    this.#keys.cache(leased, version, response, origin);
    return response;
  }

  /** Reads a key and tries to become its owner. */
  async #lease(key: Buffer, session: Session, context: CallContext): Promise<RangeResponse> {
    const name = keyText(key);
    const version = this.#keys.get(name)?.version ?? 0;
    const origin = this.#originOf(context);
    const leasingKey = this.#leasingKey(key);
    const value = PutRequest.create({ key: leasingKey, lease: session.lease });
    const { header, succeeded, responses } = await callWith(
      this.#next,
      kv.txn,
      {
        compare: [
          createdBefore({ key: leasingKey, rangeEnd: EMPTY_BYTES }, 1),
          // Do not own a key that has a lease, because such a key can disappear without a write.
          CompareCodec.create({
            key,
            target: CompareTarget.LEASE,
            result: CompareResult.EQUAL,
            targetUnion: { $case: 'lease', value: 0n },
          }),
        ],
        success: [readOperation(key), { request: { $case: 'requestPut', value } }],
        failure: [readOperation(key), readOperation(leasingKey)],
      },
      context,
    );
    const response = { ...rangeOf(responses[0]), header };
    const [owner] = succeeded ? [] : rangeOf(responses[1]).kvs;
    const revision = succeeded ? (header?.revision ?? 0) : (owner?.createRevision ?? 0);
    const isOwner = succeeded || owner?.lease === session.lease;
    const hasLease = response.kvs.some(({ lease }) => lease !== 0n);
    if (!isOwner || hasLease || session !== this.#session) return response;
    const leased = this.#keys.add(name, revision);
    if (leased !== undefined) this.#keys.cache(leased, version, response, origin);
    return response;
  }

  /**
   * Executes an operation as soon as no other client owns the keys that the operation may write.
   */
  async #write(operation: RequestOp, context: CallContext): Promise<Buffer> {
    const ranges = writtenRanges(operation);
    if (ranges.length === 0) return this.#direct(operation, context);
    for (;;) {
      const write = this.#keys.beginWrite(ranges);
      try {
        const guards = await Promise.all(ranges.map((range) => this.#guard(range, context)));
        const { header, succeeded, responses } = await callWith(
          this.#next,
          kv.txn,
          { compare: guards, success: [operation] },
          context,
        );
        if (succeeded) return encodeAnswer(responses[0], header);
      } catch (error) {
        // The cluster may still apply the write later, and a value that was read before then must
        // not stay in the cache. So end the session: once a new session owns the keys, the guards
        // of the delayed write fail.
        if (write.ownedKey && mayBeCarriedOut(error)) await this.#endSession();
        throw error;
      } finally {
        write.end();
      }
      for (const range of ranges) await this.#claim(range, context);
    }
  }

  /** Forwards a transaction that writes nothing. */
  #direct({ request }: RequestOp, context: CallContext): Promise<Buffer> {
    const txn = request?.$case === 'requestTxn' ? request.value : TxnRequest.create();
    return this.#next(kv.txn.path, Buffer.from(TxnRequest.encode(txn).finish()), context);
  }

  /** Returns the condition that no other client owns the keys of a range. */
  async #guard(range: WireRange, context: CallContext): Promise<Compare> {
    const leasing = this.#leasingRange(range);
    if (range.rangeEnd.length === 0) {
      const revision = this.#keys.get(keyText(range.key))?.revision ?? 0;
      return createdBefore(leasing, revision + 1);
    }
    for (;;) {
      await this.#claim(range, context);
      const { kvs } = await callWith(this.#next, kv.range, leasing, context);
      if (kvs.some(({ lease }) => lease !== this.#session?.lease)) continue;
      const newest = Math.max(0, ...kvs.map(({ createRevision }) => createRevision));
      return createdBefore(leasing, newest + 1);
    }
  }

  /** Makes other clients give up the keys of a range. */
  async #claim(range: WireRange, context: CallContext): Promise<void> {
    const { kvs } = await callWith(this.#next, kv.range, this.#leasingRange(range), context);
    for (const { key, lease } of kvs) {
      if (lease === this.#session?.lease && this.#keys.get(this.#ownName(key)) !== undefined) {
        continue;
      }
      const value = PutRequest.create({ key, value: REVOKE, ignoreLease: true });
      const exists = CompareCodec.create({
        key,
        target: CompareTarget.CREATE,
        result: CompareResult.GREATER,
        targetUnion: { $case: 'createRevision', value: 0 },
      });
      const success: RequestOp[] = [{ request: { $case: 'requestPut', value } }];
      const answer = await callWith(this.#next, kv.txn, { compare: [exists], success }, context);
      if (answer.succeeded) await this.#deletion(key, answer.header?.revision ?? 0, context);
    }
  }

  /** Resolves when a leasing key is deleted. */
  async #deletion(key: Buffer, revision: number, { signal }: CallContext): Promise<void> {
    const { client, namespace } = this.#options;
    const watcher = client.watch.watch({ key: namespace.add(key), startRevision: revision + 1 });
    const cancel = (): void => watcher.cancel();
    signal.addEventListener('abort', cancel, { once: true });
    try {
      for await (const { events, error } of watcher) {
        if (error !== undefined) throw error;
        if (events.some(({ type }) => type === Event_EventType.DELETE)) return;
      }
      throw etcdError('ContextCanceled');
    } finally {
      signal.removeEventListener('abort', cancel);
    }
  }

  /** Keeps a session open. The leasing keys are attached to its lease. */
  async #keepSession(): Promise<void> {
    const { client, logger, signal } = this.#options;
    while (!signal.aborted) {
      try {
        const session = await Session.open(client);
        await this.#follow(session);
      } catch (error) {
        if (!signal.aborted) logger.warn('leasing session failed', { error: errorMessage(error) });
      }
      this.#session = undefined;
      this.#keys.clear();
      await new Promise<void>((resolve) => {
        client.caller.clock.setTimer(RETRY_MILLIS, resolve);
      });
    }
  }

  /** Releases the keys that other clients claim, until the session is lost. */
  async #follow(session: Session): Promise<void> {
    const { client, namespace, signal } = this.#options;
    const key = namespace.add(this.#prefix);
    const watcher = client.watch.watch({ key, rangeEnd: prefixEnd(key) });
    const cancel = (): void => watcher.cancel();
    signal.addEventListener('abort', cancel, { once: true });
    session.lost.addEventListener('abort', cancel, { once: true });
    try {
      await watcher.established;
      if (!session.lost.aborted) this.#session = session;
      for await (const { events, error } of watcher) {
        if (error !== undefined) throw error;
        for (const { type, kv: changed } of events) {
          if (type === Event_EventType.DELETE && changed !== undefined) this.#disown(changed);
          const isClaim = type === Event_EventType.PUT && changed?.value.equals(REVOKE) === true;
          if (!isClaim || changed.lease !== session.lease) continue;
          const name = this.#ownName(namespace.remove(changed.key));
          this.#keys.revoke(name, changed.modRevision);
          // The claimant waits for this deletion.
          await client.kv.deleteRange({ key: changed.key });
        }
      }
    } finally {
      signal.removeEventListener('abort', cancel);
      // Closing the session revokes its lease. This is needed because other clients wait until the
      // leasing keys are deleted.
      await session.close();
    }
  }

  /** Forgets a key whose leasing key was deleted: others now write the key without asking. */
  #disown({ key, modRevision }: KeyValue): void {
    const name = this.#ownName(this.#options.namespace.remove(key));
    const leased = this.#keys.get(name);
    if (leased !== undefined && leased.revision < modRevision) this.#keys.revoke(name, modRevision);
  }

  async #endSession(): Promise<void> {
    const session = this.#session;
    this.#session = undefined;
    await session?.orphan();
  }

  #leasingKey(key: Buffer): Buffer {
    return Buffer.concat([this.#prefix, key]);
  }

  /** Returns the key to which a leasing key belongs. */
  #ownName(leasingKey: Buffer): string {
    return keyText(leasingKey.subarray(this.#prefix.length));
  }

  #leasingRange({ key, rangeEnd }: WireRange): WireRange {
    if (rangeEnd.length === 0) return { key: this.#leasingKey(key), rangeEnd };
    const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
    const end = isOpen ? prefixEnd(this.#prefix) : this.#leasingKey(rangeEnd);
    return { key: this.#leasingKey(key), rangeEnd: end };
  }
}

/** Returns whether a write may take effect even though it failed with this error. */
function mayBeCarriedOut(error: unknown): boolean {
  return !(error instanceof RpcError) || UNANSWERED.has(error.code);
}

function createdBefore(range: WireRange, revision: number): Compare {
  return CompareCodec.create({
    ...range,
    target: CompareTarget.CREATE,
    result: CompareResult.LESS,
    targetUnion: { $case: 'createRevision', value: revision },
  });
}

function readOperation(key: Buffer): RequestOp {
  return { request: { $case: 'requestRange', value: RangeRequest.create({ key }) } };
}

function rangeOf(operation: ResponseOp | undefined): RangeResponse {
  const response = operation?.response;
  return response?.$case === 'responseRange' ? response.value : RangeResponse.create();
}

/** Encodes the response to an operation as if it had not been part of a transaction. */
function encodeAnswer(operation: ResponseOp | undefined, header: TxnResponse['header']): Buffer {
  const response = operation?.response;
  switch (response?.$case) {
    case 'responsePut':
      return Buffer.from(PutResponse.encode({ ...response.value, header }).finish());
    case 'responseDeleteRange':
      return Buffer.from(DeleteRangeResponse.encode({ ...response.value, header }).finish());
    case 'responseTxn':
      return Buffer.from(TxnResponse.encode({ ...response.value, header }).finish());
    default:
      throw new Error('the response of the cluster does not match the request');
  }
}

/** Calls the KV service with message objects instead of encoded bytes. */
async function callWith<Request, Response>(
  call: KvCall,
  { path, request: codec, response }: RpcDefinition<Request, Response, 'unary'>,
  request: Partial<Request>,
  context: CallContext,
): Promise<Response> {
  const bytes = Buffer.from(codec.encode(codec.create(request)).finish());
  return response.decode(await call(path, bytes, context));
}

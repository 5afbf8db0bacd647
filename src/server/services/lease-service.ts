import { asBuffer } from '../../base/bytes.js';
import type { Steps } from '../../base/steps.js';
import { LEASE_GRANT_COST } from '../../member/alarm/quota.js';
import type { LocalMember } from '../../member/local-member.js';
import { accountOf, type ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { CallContext, RpcMethod, ServerStream } from '../../protocol/grpc/transport.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import {
  LeaseGrantRequest,
  LeaseKeepAliveRequest,
  type LeaseLeasesResponse,
  LeaseRevokeRequest,
  type LeaseTimeToLiveResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeKeepAliveResponse } from '../../protocol/proto/hot/lease.js';
import type { RpcDefinition } from '../../protocol/proto/rpc-definition.js';
import { SERVICES } from '../../protocol/proto/services.js';
import type { MessageCodec } from '../../protocol/proto/wire/message.js';
import type { Callers } from './callers.js';
import type { Following } from './following.js';
import { decodeRequest, drained, unaryMethod } from './methods.js';
import { chargedMessage } from './reads/long-reads.js';
import { ReadTurns } from './reads/read-turns.js';
import { WriteTurns } from './write-turns.js';

/** Maximum number of items in one part of a response. */
const PART_ITEMS = 1024;

/**
 * Maximum number of queued keep-alive requests of one stream. A client sends one request per lease
 * every third of its TTL, so a longer queue means that the client is flooding the server.
 */
const MAX_QUEUED_KEEP_ALIVES = 100_000;
/** Estimated memory of a queued request, without its bytes. */
const QUEUED_BYTES = 128;

const decodeKeepAlive = (bytes: Uint8Array): LeaseKeepAliveRequest =>
  LeaseKeepAliveRequest.decode(bytes);

/** The service etcdserverpb.Lease. */
export function leaseService(
  member: LocalMember,
  callers: Callers,
  writes = new WriteTurns(member),
  following?: Following,
): RpcMethod[] {
  const { lease: definitions } = SERVICES;
  const turns = new ReadTurns(member.clock);
  return [
    unaryMethod(definitions.leaseGrant, async (request, context) => {
      await member.checkQuota(LEASE_GRANT_COST);
      const caller = await callers.known(context);
      const ID = request.ID === 0n ? member.newLeaseId() : request.ID;
      const grant = { ID, TTL: request.TTL };
      const payload = LeaseGrantRequest.encode(grant).finish();
      const propose = () => member.propose('leaseGrant', grant, payload, caller);
      const { length } = payload;
      const result = await (writes.admits(context, length)
        ? propose()
        : writes.run(context, length, propose));
      return { header: member.header(), ID, TTL: result.ttlSeconds, error: '' };
    }),
    unaryMethod(definitions.leaseRevoke, async (request, context) => {
      const caller = await callers.known(context);
      const payload = LeaseRevokeRequest.encode(request).finish();
      const { revision } = await member.propose('leaseRevoke', request, payload, caller);
      return { header: member.header(revision) };
    }),
    listMethod(definitions.leaseTimeToLive, turns, async ({ ID, keys }, context) => {
      const caller = await callers.known(context);
      if (keys) member.authorizer.requireLeaseRead(caller, ID);
      const header = member.header();
      const time = await member.leases.timeToLive(ID, keys);
      // etcd answers with TTL -1 for an unknown lease, not with an error.
      if (time === undefined) return [{ header, ID, TTL: -1 }];
      // Check again, because the lease may have gained keys that this caller is not allowed to
      // read.
      if (keys) member.authorizer.requireLeaseRead(caller, ID);
      const { ttlSeconds, grantedTtlSeconds } = time;
      const first: Partial<LeaseTimeToLiveResponse> = {
        header,
        ID,
        TTL: ttlSeconds,
        grantedTTL: grantedTtlSeconds,
      };
      return inParts(first, time.keys, (some) => ({ keys: some }));
    }),
    listMethod(definitions.leaseLeases, turns, async (_request, context) => {
      member.authorizer.requireAllLeasesRead(await callers.known(context));
      const all = await turns.finish(accountOf(context), member.lessor.listInSteps());
      const first: Partial<LeaseLeasesResponse> = { header: member.header() };
      return inParts(first, all, (some) => ({
        leases: some.map(({ id }) => ({ ID: id })),
      }));
    }),
    {
      path: definitions.leaseKeepAlive.path,
      kind: 'bidiStream',
      handle: (stream) => new KeepAliveStream(member, callers, following, stream).start(),
    },
  ];
}

/**
 * One stream of lease renewals. As in etcd, requests are processed one after the other, so a lease
 * that is being revoked delays the renewals after it.
 */
class KeepAliveStream {
  readonly #member: LocalMember;
  readonly #callers: Callers;
  readonly #following: Following | undefined;
  readonly #stream: ServerStream;
  readonly #account: ClientAccount;
  readonly #queue: Buffer[] = [];
  #abort: AbortController | undefined;
  #isClosed = false;
  #working = false;
  #halfClosed = false;

  constructor(
    member: LocalMember,
    callers: Callers,
    following: Following | undefined,
    stream: ServerStream,
  ) {
    this.#member = member;
    this.#callers = callers;
    this.#following = following;
    this.#stream = stream;
    this.#account = accountOf(stream.context);
  }

  start(): void {
    this.#stream.onMessage((message) => {
      if (this.#queue.length >= MAX_QUEUED_KEEP_ALIVES) {
        this.#stream.end(new Error('etcdkit: too many keep-alive requests are queued'));
        return;
      }
      if (!this.#working) {
        this.#work(asBuffer(message));
        return;
      }
      this.#queue.push(asBuffer(message));
      this.#account.holdBuffered(QUEUED_BYTES + message.length);
    });
    this.#stream.onHalfClose(() => {
      this.#halfClosed = true;
      if (!this.#working) this.#stream.end();
    });
    this.#stream.onClose(() => {
      for (const { length } of this.#queue.splice(0)) {
        this.#account.holdBuffered(-QUEUED_BYTES - length);
      }
      this.#isClosed = true;
      this.#abort?.abort();
    });
  }

  /** Created on first use: many streams renew only once, which costs less than aborting a signal. */
  #signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#isClosed) this.#abort.abort();
    return this.#abort.signal;
  }

  /** Answers `first` and then the queue. It waits only if it must, so that responses leave together. */
  #work(first: Buffer | undefined): void {
    this.#working = true;
    try {
      for (let message = first; message !== undefined; message = this.#take()) {
        const waiting = this.#answer(message);
        if (waiting === undefined) continue;
        waiting.then(
          () => this.#work(this.#take()),
          (error: unknown) => this.#stream.end(error),
        );
        return;
      }
      this.#working = false;
      if (this.#halfClosed && !this.#isClosed) this.#stream.end();
    } catch (error) {
      this.#stream.end(error);
    }
  }

  #take(): Buffer | undefined {
    const message = this.#queue.shift();
    if (message !== undefined) this.#account.holdBuffered(-QUEUED_BYTES - message.length);
    return message;
  }

  #answer(message: Buffer): Promise<void> | undefined {
    const { ID } = decodeRequest(decodeKeepAlive, message);
    // Like etcd, take the header before the renewal.
    const header = this.#member.encodeHeader(this.#member.store.currentRevision);
    const ttl = this.#callers.enabled ? undefined : this.#member.leases.renewNow(ID);
    if (ttl !== undefined) return this.#send(header, ID, ttl);
    return this.#renew(ID).then((renewed) => this.#send(header, ID, renewed));
  }

  /** Returns a promise if the client does not read; further requests then fill the bounded queue. */
  #send(header: Buffer, id: bigint, ttl: number): Promise<void> | undefined {
    if (this.#isClosed || this.#stream.send(encodeKeepAliveResponse(header, id, ttl)))
      return undefined;
    return drained(this.#stream, this.#signal());
  }

  /** Returns the TTL. */
  async #renew(ID: bigint): Promise<number> {
    const atSource = this.#following && (await this.#following.renew(ID, this.#stream.context));
    if (atSource !== undefined) return atSource;
    if (this.#callers.enabled) {
      const caller = await this.#callers.known(this.#stream.context);
      this.#member.authorizer.requireLeaseWrite(caller, ID);
    }
    try {
      return await this.#member.leases.renew(ID, this.#signal());
    } catch (error) {
      // etcd answers with TTL 0 for an unknown lease, not with an error.
      if (isEtcdError(error, 'LeaseNotFound')) return 0;
      throw error;
    }
  }
}

/**
 * Creates a unary method whose response can have a list of any length. `handle` returns the
 * response in parts (see {@link inParts}). The parts are encoded over several turns of the event
 * loop.
 */
function listMethod<Request, Response>(
  definition: RpcDefinition<Request, Response, 'unary'>,
  turns: ReadTurns,
  handle: (request: Request, context: CallContext) => Promise<Iterable<Partial<Response>>>,
): RpcMethod {
  const { path, request, response } = definition;
  return {
    path,
    kind: 'unary',
    async handle(bytes, context) {
      const decoded = decodeRequest((input) => request.decode(input), bytes);
      const parts = await handle(decoded, context);
      const account = accountOf(context);
      const pieces = await turns.finish(account, encodeParts(response, parts));
      const [first] = pieces;
      if (pieces.length === 1 && first !== undefined) return first;
      const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
      return chargedMessage(account, pieces, length);
    },
  };
}

/**
 * Returns a message in parts. The first part contains the fields of `first`. Each part has up to
 * {@link PART_ITEMS} items of the list.
 */
function* inParts<Message, Item>(
  first: Partial<Message>,
  items: Iterable<Item>,
  partOf: (items: Item[]) => Partial<Message>,
): Generator<Partial<Message>> {
  let part = first;
  let some: Item[] = [];
  for (const item of items) {
    some.push(item);
    if (some.length < PART_ITEMS) continue;
    yield { ...part, ...partOf(some) };
    part = {};
    some = [];
  }
  yield { ...part, ...partOf(some) };
}

/** Encodes each part separately. In protobuf, the concatenated parts form the whole message. */
function* encodeParts<Message>(
  codec: MessageCodec<Message>,
  parts: Iterable<Partial<Message>>,
): Steps<Buffer[]> {
  const pieces: Buffer[] = [];
  for (const part of parts) {
    if (pieces.length > 0) yield;
    pieces.push(asBuffer(codec.encode(codec.create(part)).finish()));
  }
  return pieces;
}

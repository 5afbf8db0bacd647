import { SharedWait } from '../../base/shared-wait.js';
import { putCost, txnCost } from '../../member/apply/kv/cost.js';
import {
  encodeDeleteInSteps,
  encodeTxnInSteps,
  isLargeResult,
} from '../../member/apply/kv/encode-in-steps.js';
import { encodeTxnResult } from '../../member/apply/kv/encode-txn.js';
import { isReadOnlyTxn, isSerializableTxn } from '../../member/apply/kv/is-read-only.js';
import type { PutResult } from '../../member/apply/kv/put.js';
import {
  pinRangeInSteps,
  type RangeChunk,
  RangeStream,
} from '../../member/apply/kv/range-stream.js';
import { executeReadOnlyTxnAtOnce, type TxnResult } from '../../member/apply/kv/txn.js';
import { readTxnInSteps } from '../../member/apply/kv/txn-steps.js';
import {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeStreamRequest,
  checkTxnRequest,
} from '../../member/apply/kv/validate.js';
import type { KnownRequest } from '../../member/apply/requests.js';
import { ANONYMOUS, type Caller } from '../../member/auth/caller.js';
import type { LocalMember } from '../../member/local-member.js';
import { accountOf, type ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type {
  CallContext,
  ResponseMessage,
  RpcMethod,
  ServerStream,
} from '../../protocol/grpc/transport.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import {
  CompactionRequest,
  DeleteRangeRequest,
  PutRequest,
  type RangeRequest,
  TxnRequest,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeDeleteRangeResponse } from '../../protocol/proto/hot/delete-range.js';
import { decodeProposal } from '../../protocol/proto/hot/internal-request.js';
import { encodePutResponse } from '../../protocol/proto/hot/put.js';
import { encodeRangeStreamResponse } from '../../protocol/proto/hot/range.js';
import { SERVICES } from '../../protocol/proto/services.js';
import { bytesFieldsSize } from '../../protocol/proto/wire/fields.js';
import type { Callers } from './callers.js';
import { decodeRequest, drained, serverStreamMethod, unaryMethod } from './methods.js';
import { range } from './range-calls.js';
import { LongReads } from './reads/long-reads.js';
import type { ReadObserver } from './reads/read-observer.js';
import { ATTEMPT_KEYS } from './reads/read-turns.js';
import { WriteTurns } from './write-turns.js';

export interface KvServiceOptions {
  readonly member: LocalMember;
  readonly callers: Callers;
  /** Maximum number of operations in one branch of a transaction. */
  readonly maxTxnOps: number;
  /** Maximum size of a request, in bytes. Also the target size of a RangeStream message. */
  readonly maxRequestBytes: number;
  readonly observer: ReadObserver;
  /** Shared with the other services that write. Default: used by this service alone. */
  readonly writes?: WriteTurns;
}

/** The service etcdserverpb.KV. */
export function kvService(settings: KvServiceOptions): RpcMethod[] {
  const { kv: definitions } = SERVICES;
  const { member } = settings;
  const reads = new LongReads(member.clock, () => member.store);
  const options: KvParts = {
    ...settings,
    reads,
    writes: settings.writes ?? new WriteTurns(member),
    waitingGets: new SharedWait(),
    put: {
      kind: 'put',
      caller: ANONYMOUS,
      respond: (result) => {
        const { revision, previous } = result as PutResult;
        return previous === undefined
          ? member.encodeHeaderResponse(revision)
          : encodePutResponse(member.encodeHeader(revision), previous);
      },
    },
    txns: new WeakMap(),
  };
  return [
    hotMethod(definitions.range.path, range, options),
    hotMethod(definitions.put.path, put, options),
    hotMethod(definitions.deleteRange.path, deleteRange, options),
    hotMethod(definitions.txn.path, txn, options),
    unaryMethod(definitions.compact, (request, context) => compact(options, request, context)),
    serverStreamMethod(definitions.rangeStream, (request, stream) =>
      rangeStream(options, request, stream),
    ),
  ];
}

/** Dependencies of the handlers. */
interface KvParts extends KvServiceOptions {
  readonly reads: LongReads;
  readonly writes: WriteTurns;
  readonly waitingGets: SharedWait;
  /** Settings for proposing and answering the puts of anonymous callers. */
  readonly put: KnownRequest;
  /** The same for transactions, whose large responses are charged to a client. */
  readonly txns: WeakMap<ClientAccount, KnownRequest>;
}

type HotHandler = (
  parts: KvParts,
  bytes: Buffer,
  context: CallContext,
) => ResponseMessage | PromiseLike<ResponseMessage>;

/** Creates a method that is called often. Its handler decodes and encodes the messages itself. */
function hotMethod(path: string, handle: HotHandler, options: KvParts): RpcMethod {
  return { path, kind: 'unary', handle: (bytes, context) => handle(options, bytes, context) };
}

const decodePut = (bytes: Buffer) => decodeProposal(PutRequest, bytes);
const decodeDelete = (bytes: Buffer) => decodeProposal(DeleteRangeRequest, bytes);
const decodeTxn = (bytes: Buffer) => decodeProposal(TxnRequest, bytes);

function put(parts: KvParts, bytes: Buffer, context: CallContext): PromiseLike<ResponseMessage> {
  const { member } = parts;
  const { message: request, bytes: payload } = decodeRequest(decodePut, bytes);
  // Like etcd, check the quota before the request itself.
  const cost = putCost(request);
  if (member.quota.allows(cost)) return proposePut(parts, request, payload, context);
  return member.checkQuota(cost).then(() => proposePut(parts, request, payload, context));
}

function proposePut(
  parts: KvParts,
  request: PutRequest,
  payload: Uint8Array,
  context: CallContext,
): PromiseLike<ResponseMessage> {
  checkPutRequest(request);
  return proposeWrite(parts, parts.put, request, payload, context);
}

/** Proposes one of the common write requests in its client's turn, and returns its response. */
function proposeWrite(
  parts: KvParts,
  known: KnownRequest,
  request: unknown,
  payload: Uint8Array,
  context: CallContext,
): PromiseLike<ResponseMessage> {
  return parts.writes.admits(context, payload.length)
    ? proposeNow(parts, known, request, payload, context)
    : proposeLater(parts, known, request, payload, context);
}

/** A function of its own, because the closure would make its caller allocate for every write. */
function proposeLater(
  parts: KvParts,
  known: KnownRequest,
  request: unknown,
  payload: Uint8Array,
  context: CallContext,
): PromiseLike<ResponseMessage> {
  const propose = () => proposeNow(parts, known, request, payload, context);
  return parts.writes.run(context, payload.length, propose);
}

function proposeNow(
  { member, callers }: KvParts,
  known: KnownRequest,
  request: unknown,
  payload: Uint8Array,
  context: CallContext,
): PromiseLike<ResponseMessage> {
  if (!callers.enabled) {
    return member.proposeKnown(request, payload, known) as PromiseLike<ResponseMessage>;
  }
  const { kind, respond } = known;
  const propose = (caller: Caller) =>
    member.proposeKnown(request, payload, {
      kind,
      caller,
      respond,
    }) as PromiseLike<ResponseMessage>;
  const caller = callers.of(context);
  return caller instanceof Promise ? caller.then(propose) : propose(caller);
}

async function deleteRange(
  { member, callers, reads, writes }: KvParts,
  bytes: Buffer,
  context: CallContext,
): Promise<ResponseMessage> {
  const { message: request, bytes: payload } = decodeRequest(decodeDelete, bytes);
  checkDeleteRangeRequest(request);
  const caller = callers.enabled ? await callers.of(context) : ANONYMOUS;
  const propose = () => member.propose('deleteRange', request, payload, caller);
  const { length } = payload;
  const result = await (writes.admits(context, length)
    ? propose()
    : writes.run(context, length, propose));
  const header = member.encodeHeader(result.revision);
  return isLargeResult([{ kind: 'deleteRange', value: result }])
    ? reads.encode(accountOf(context), encodeDeleteInSteps(header, result))
    : encodeDeleteRangeResponse(header, result.deleted, result.previous);
}

function txn(parts: KvParts, bytes: Buffer, context: CallContext): PromiseLike<ResponseMessage> {
  const { member } = parts;
  const { message: request, bytes: payload } = decodeRequest(decodeTxn, bytes);
  const cost = txnCost(request);
  if (member.quota.allows(cost)) return executeTxn(parts, request, payload, context, bytes);
  return member.checkQuota(cost).then(() => executeTxn(parts, request, payload, context, bytes));
}

function executeTxn(
  parts: KvParts,
  request: TxnRequest,
  payload: Uint8Array,
  context: CallContext,
  bytes: Buffer,
): PromiseLike<ResponseMessage> {
  checkTxnRequest(request, parts.maxTxnOps);
  return isReadOnlyTxn(request)
    ? waitingReadOnlyTxn(parts, request, context, bytes)
    : proposeWrite(parts, knownTxn(parts, accountOf(context)), request, payload, context);
}

function knownTxn(parts: KvParts, account: ClientAccount): KnownRequest {
  return parts.txns.get(account) ?? newKnownTxn(parts, account);
}

function newKnownTxn({ member, reads, txns }: KvParts, account: ClientAccount): KnownRequest {
  const known: KnownRequest = {
    kind: 'txn',
    caller: ANONYMOUS,
    respond: (result) => {
      const { revision, results } = result as TxnResult;
      const header = member.encodeHeader(revision);
      return isLargeResult(results)
        ? reads.encode(account, encodeTxnInSteps(header, result as TxnResult))
        : encodeTxnResult(header, result as TxnResult);
    },
  };
  txns.set(account, known);
  return known;
}

async function waitingReadOnlyTxn(
  parts: KvParts,
  request: TxnRequest,
  context: CallContext,
  bytes: Buffer,
): Promise<ResponseMessage> {
  const { member, observer } = parts;
  const arrived = observer.requestTime();
  if (!isSerializableTxn(request)) await member.linearizableRead();
  // Like etcd, do not count the time that a linearizable transaction waited.
  const started = observer.now();
  try {
    return await readOnlyTxn(parts, request, context, bytes, arrived, started);
  } catch (error) {
    observer.failed('ReadonlyTxn', started, bytes, error);
    throw error;
  }
}

async function readOnlyTxn(
  { member, callers, reads, observer }: KvParts,
  request: TxnRequest,
  context: CallContext,
  bytes: Buffer,
  arrived: number,
  agreed: number,
): Promise<ResponseMessage> {
  const caller = callers.enabled ? await callers.of(context) : ANONYMOUS;
  const authorize = (): void => {
    if (callers.enabled) member.authorizer.requireTxn(caller, request);
  };
  const account = accountOf(context);
  const answer = reads.turns.run(account, () => {
    const begun = observer.requestTime();
    authorize();
    const result = executeReadOnlyTxnAtOnce(member.store.reader, request);
    if (result === undefined) {
      reads.turns.spend(account, ATTEMPT_KEYS, 0);
      return undefined;
    }
    const encoded = encodeTxnResult(member.encodeHeader(result.revision), result);
    reads.turns.spend(account, keysOf(result), encoded.length);
    const accounted = reads.charge(account, encoded);
    if (accounted === undefined) return undefined;
    const ended = observer.now();
    if (observer.finished('ReadonlyTxn', agreed, ended, arrived)) {
      const found = txnSummary(keyCounts(result), encoded.length, result.revision);
      const times = { arrived, agreed, begun, ended };
      observer.report({ kind: 'ReadonlyTxn', request: bytes, ...times, ...found });
    }
    return accounted;
  });
  const response = answer instanceof Promise ? await answer : answer;
  if (response !== undefined) return response;
  return reads.run(context, async (reader, pace) => {
    const begun = observer.requestTime();
    authorize();
    const encodeHeader = (revision: number) => member.encodeHeader(revision);
    const { response: pieces, counts } = await readTxnInSteps(reader, request, encodeHeader, pace);
    member.authorizer.requireUnchanged(caller);
    const ended = observer.now();
    if (observer.finished('ReadonlyTxn', agreed, ended, arrived)) {
      const found = txnSummary(counts, pieces.length, reader.revision);
      const times = { arrived, agreed, begun, ended };
      observer.report({ kind: 'ReadonlyTxn', request: bytes, ...times, ...found });
    }
    return pieces;
  });
}

/** Returns the number of operations of a transaction, plus the keys that its ranges found. */
function keysOf(result: TxnResult): number {
  return keyCounts(result).reduce((sum, count) => sum + 1 + count, 0);
}

/** Returns how many keys each range of a transaction found. */
function keyCounts({ results }: TxnResult): number[] {
  return results.map(({ kind, value }) => (kind === 'range' ? value.keyValues.length : 0));
}

/** Summarizes the response of a slow read-only transaction for the log. */
function txnSummary(counts: readonly number[], bytes: number, revision: number) {
  const ranges = counts.map((count) => `range_response_count:${count}`).join(' ');
  return { summary: `responses:<${ranges}> size:${bytes}`, count: counts.length, revision };
}

async function compact(
  { member, callers }: KvServiceOptions,
  request: CompactionRequest,
  context: CallContext,
) {
  const caller = await callers.admin(context);
  const payload = CompactionRequest.encode(request).finish();
  try {
    const { revision, finished } = await member.propose('compaction', request, payload, caller);
    if (request.physical) await finished;
    return { header: member.header(revision) };
  } catch (error) {
    // The revision was compacted earlier, but with `physical` the client also waits until the old
    // rows are deleted from disk.
    if (request.physical && isEtcdError(error, 'Compacted')) {
      await member.store.whenCompactionsEnd();
    }
    throw error;
  }
}

async function rangeStream(
  { member, callers, reads, maxRequestBytes, observer }: KvParts,
  request: RangeRequest,
  stream: ServerStream,
): Promise<void> {
  checkRangeStreamRequest(request);
  if (!request.serializable) await member.linearizableRead();
  const caller = callers.enabled ? await callers.of(stream.context) : ANONYMOUS;
  member.authorizer.requireRead(caller, request.key, request.rangeEnd);
  const { signal } = stream.context;
  const account = accountOf(stream.context);
  const pinned = await reads.pin(stream.context, (reader, pace) =>
    pinRangeInSteps(reader, request, pace),
  );
  const chunks = new RangeStream(member.store, request, maxRequestBytes, pinned);
  for (;;) {
    const chunk = await reads.turns.run(account, () => {
      const begun = observer.begin(false);
      const next = chunks.next();
      if (next !== undefined) {
        observer.found(begun, false);
        member.store.reader.countRead(1);
        reads.turns.spend(account, next.keyValues.length, bytesFieldsSize(next.keyValues));
      }
      return next;
    });
    if (chunk === undefined) break;
    if (signal.aborted) return;
    member.authorizer.requireUnchanged(caller);
    // Send no message for a chunk that has no keys at this revision.
    if (chunk.keyValues.length === 0 && chunk.summary === undefined) continue;
    if (!stream.send(encodeChunk(member, chunk))) await drained(stream, signal);
  }
  stream.end();
}

function encodeChunk(member: LocalMember, { keyValues, summary }: RangeChunk): Buffer {
  if (summary === undefined) return encodeRangeStreamResponse(undefined, keyValues, false, 0);
  const { revision, more, count } = summary;
  return encodeRangeStreamResponse(member.encodeHeader(revision), keyValues, more, count);
}

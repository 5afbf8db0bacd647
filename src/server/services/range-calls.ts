import { keyTextOf } from '../../base/bytes.js';
import { Deferred } from '../../base/deferred.js';
import type { SharedWait, Waiter } from '../../base/shared-wait.js';
import {
  type EncodedRange,
  encodeNewestRow,
  encodePlainRange,
} from '../../member/apply/kv/plain-range.js';
import { AT_ONCE, executeRangeWithin } from '../../member/apply/kv/range.js';
import { keysIn, readRangeInSteps } from '../../member/apply/kv/range-steps.js';
import { checkRangeRequest } from '../../member/apply/kv/validate.js';
import { ANONYMOUS, type Caller } from '../../member/auth/caller.js';
import type { LocalMember } from '../../member/local-member.js';
import { accountOf } from '../../protocol/grpc/clients/client-account.js';
import type { CallContext, ResponseMessage } from '../../protocol/grpc/transport.js';
import { RangeRequest } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  encodeRangeResponse,
  PLAIN_KEY_START,
  plainKeyEnd,
} from '../../protocol/proto/hot/range.js';
import { isPlainRange } from '../../protocol/proto/requests/range-rules.js';
import type { Callers } from './callers.js';
import { decodeRequest } from './methods.js';
import type { LongReads } from './reads/long-reads.js';
import type { ReadObserver } from './reads/read-observer.js';
import { ATTEMPT_KEYS } from './reads/read-turns.js';

/** Dependencies of the Range method. */
export interface RangeParts {
  readonly member: LocalMember;
  readonly callers: Callers;
  readonly reads: LongReads;
  readonly observer: ReadObserver;
  /** The single-key reads that are waiting for the leader's confirmation. */
  readonly waitingGets: SharedWait;
}

/** A range request with its timestamps, in monotonic milliseconds. */
interface RangeCall {
  readonly request: RangeRequest;
  /** The encoded request. */
  readonly bytes: Buffer;
  readonly context: CallContext;
  readonly arrived: number;
  /** When the leader confirmed the read, or the arrival time if no confirmation was needed. */
  readonly agreed: number;
}

/** Handles the method etcdserverpb.KV/Range. */
export function range(
  parts: RangeParts,
  bytes: Buffer,
  context: CallContext,
): ResponseMessage | PromiseLike<ResponseMessage> {
  const { member, observer } = parts;
  const keyEnd = plainKeyEnd(bytes);
  if (keyEnd === 0) return anyRange(parts, bytes, context);
  const arrived = observer.requestTime();
  // The only field that can follow the key in a plain request is `serializable`.
  if (keyEnd < bytes.length) {
    return (
      plainGet(parts, context, bytes, keyEnd, arrived, arrived) ?? anyRange(parts, bytes, context)
    );
  }
  const get = new LinearizableGet(parts, bytes, context, arrived);
  parts.waitingGets.add(member.linearizableRead(), get);
  return get;
}

/** A linearizable request that contains only a key. The object resolves to the response. */
class LinearizableGet extends Deferred<ResponseMessage> implements Waiter {
  readonly #parts: RangeParts;
  readonly #bytes: Buffer;
  readonly #context: CallContext;
  readonly #arrived: number;

  constructor(parts: RangeParts, bytes: Buffer, context: CallContext, arrived: number) {
    super();
    this.#parts = parts;
    this.#bytes = bytes;
    this.#context = context;
    this.#arrived = arrived;
  }

  proceed(): void {
    try {
      this.resolve(this.#read());
    } catch (error) {
      this.reject(error);
    }
  }

  fail(error: unknown): void {
    this.#parts.observer.failed('Range', this.#arrived, this.#bytes, error);
    this.reject(error);
  }

  #read(): ResponseMessage | Promise<ResponseMessage> {
    const parts = this.#parts;
    const bytes = this.#bytes;
    const arrived = this.#arrived;
    const context = this.#context;
    const agreed = parts.observer.requestTime();
    const response = plainGet(parts, context, bytes, bytes.length, arrived, agreed);
    if (response !== undefined) return response;
    return agreedRange(parts, { request: decode(bytes), bytes, context, arrived, agreed });
  }
}

/**
 * Answers a request for the newest revision of one key, without decoding the request. Returns
 * undefined if that is not possible, for example because the key does not exist.
 */
function plainGet(
  parts: RangeParts,
  context: CallContext,
  bytes: Buffer,
  keyEnd: number,
  arrived: number,
  agreed: number,
): ResponseMessage | undefined {
  const { member, callers, reads, observer } = parts;
  const account = accountOf(context);
  if (reads.turns.isOverForKey(account)) return undefined;
  if (callers.enabled && !authorizeGet(parts, context, bytes, keyEnd, arrived)) return undefined;
  const { reader } = member.store;
  const begun = observer.begin(true);
  const { revision } = reader;
  const header = member.encodeHeader(revision);
  const response = encodeNewestRow(reader, bytes, PLAIN_KEY_START, keyEnd, header);
  if (response === undefined) return undefined;
  reads.turns.spend(account, 1, response.length);
  const accounted = reads.charge(account, response);
  if (accounted === undefined) return undefined;
  reader.countRead(1);
  const ended = observer.found(begun, true);
  if (observer.finished('Range', arrived, ended)) {
    const result = summary(1, response.length, revision);
    observer.report({ kind: 'Range', request: bytes, arrived, agreed, begun, ended, ...result });
  }
  return accounted;
}

/**
 * Returns false if the caller cannot be identified without waiting.
 * @throws EtcdError if the caller may not read the key
 */
function authorizeGet(
  { member, callers, observer }: RangeParts,
  context: CallContext,
  bytes: Buffer,
  keyEnd: number,
  arrived: number,
): boolean {
  try {
    const caller = callers.atOnce(context);
    if (caller === undefined) return false;
    member.authorizer.requireKeyRead(caller, keyTextOf(bytes, PLAIN_KEY_START, keyEnd));
    return true;
  } catch (error) {
    observer.failed('Range', arrived, bytes, error);
    throw error;
  }
}

function decode(bytes: Buffer): RangeRequest {
  return decodeRequest(RangeRequest.decode, bytes);
}

async function anyRange(
  parts: RangeParts,
  bytes: Buffer,
  context: CallContext,
): Promise<ResponseMessage> {
  const { member, observer } = parts;
  const request = decode(bytes);
  checkRangeRequest(request);
  const arrived = observer.requestTime();
  let agreed = arrived;
  if (!request.serializable) {
    try {
      await member.linearizableRead();
    } catch (error) {
      observer.failed('Range', arrived, bytes, error);
      throw error;
    }
    agreed = observer.requestTime();
  }
  return agreedRange(parts, { request, bytes, context, arrived, agreed });
}

/** Executes a range request that the leader has confirmed or that needs no confirmation. */
async function agreedRange(parts: RangeParts, call: RangeCall): Promise<ResponseMessage> {
  const { callers, reads, observer } = parts;
  const { request, context } = call;
  try {
    const caller = callers.enabled ? await callers.of(context) : ANONYMOUS;
    // The request waits for a later turn of the event loop if other reads have used up this turn's
    // time budget.
    const account = accountOf(context);
    const { turns } = reads;
    const mustWait = request.rangeEnd.length === 0 ? turns.isOverForKey(account) : turns.isOver;
    const response = mustWait
      ? await turns.run(account, () => rangeAtOnce(parts, call, caller))
      : rangeAtOnce(parts, call, caller);
    return response ?? (await longRange(parts, call, caller));
  } catch (error) {
    observer.failed('Range', call.arrived, call.bytes, error);
    throw error;
  }
}

/**
 * Returns undefined if the range is too large for one turn of the event loop, or if there is not
 * enough memory for the response now.
 */
function rangeAtOnce(
  { member, callers, reads, observer }: RangeParts,
  { request, bytes, context, arrived, agreed }: RangeCall,
  caller: Caller,
): ResponseMessage | undefined {
  // The permissions cannot change between this check and the read, because both run in the same
  // turn of the event loop.
  if (callers.enabled) member.authorizer.requireRead(caller, request.key, request.rangeEnd);
  const { reader } = member.store;
  const isKey = request.rangeEnd.length === 0;
  const begun = observer.begin(isKey);
  const encodeHeader = (revision: number) => member.encodeHeader(revision);
  const found = isKey
    ? (encodeKey(member, request) ?? encodeRange(member, request))
    : isPlainRange(request)
      ? encodePlainRange(reader, request, AT_ONCE, encodeHeader)
      : encodeRange(member, request);
  const account = accountOf(context);
  if (found === undefined) {
    reads.turns.spend(account, ATTEMPT_KEYS, 0);
    return undefined;
  }
  const { response, rows } = found;
  reads.turns.spend(account, found.fetched, response.length);
  const accounted = reads.charge(account, response);
  if (accounted === undefined) return undefined;
  reader.countRead(1);
  const ended = observer.found(begun, isKey);
  if (observer.finished('Range', arrived, ended)) {
    const result = summary(rows, response.length, reader.revision);
    observer.report({ kind: 'Range', request: bytes, arrived, agreed, begun, ended, ...result });
  }
  return accounted;
}

/** Returns undefined unless the request asks for the newest revision of one existing key. */
function encodeKey(member: LocalMember, request: RangeRequest): EncodedRange | undefined {
  if (request.revision > 0 || !isPlainRange(request)) return undefined;
  const { reader } = member.store;
  const { key } = request;
  const header = member.encodeHeader(reader.revision);
  const response = encodeNewestRow(reader, key, 0, key.length, header);
  return response && { response, rows: 1, fetched: 1 };
}

/** Executes a range with any options. Returns undefined if the range is too large. */
function encodeRange(member: LocalMember, request: RangeRequest): EncodedRange | undefined {
  const found = executeRangeWithin(member.store.reader, request, AT_ONCE);
  if (found === undefined) return undefined;
  const { revision, keyValues, more, count } = found;
  const response = encodeRangeResponse(member.encodeHeader(revision), keyValues, more, count);
  return { response, rows: keyValues.length, fetched: keyValues.length };
}

/** Summarizes the response of a slow range for the log. */
function summary(count: number, bytes: number, revision: number) {
  return { summary: `range_response_count:${count} size:${bytes}`, count, revision };
}

function longRange(
  { member, callers, reads, observer }: RangeParts,
  { request, bytes, context, arrived, agreed }: RangeCall,
  caller: Caller,
): Promise<ResponseMessage> {
  return reads.run(context, async (reader, pace) => {
    if (callers.enabled) member.authorizer.requireRead(caller, request.key, request.rangeEnd);
    const encodeHeader = (revision: number) => member.encodeHeader(revision);
    const begun = observer.begin(false);
    const pieces = await readRangeInSteps(reader, request, encodeHeader, pace);
    member.authorizer.requireUnchanged(caller);
    reader.countRead(1);
    const ended = observer.found(begun, false);
    if (observer.finished('Range', arrived, ended)) {
      const result = summary(keysIn(pieces), pieces.length, reader.revision);
      observer.report({ kind: 'Range', request: bytes, arrived, agreed, begun, ended, ...result });
    }
    return pieces;
  });
}

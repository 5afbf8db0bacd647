import type { Clock } from '../../base/platform/time/clock.js';
import { headOf, type ResponseMessage } from '../../protocol/grpc/transport.js';
import { GrpcCode } from '../../protocol/proto/errors.js';
import type { AuditQueue } from './audit-queue.js';
import { textMember } from './json-text.js';
import { isReadMethod, methodNumber } from './method-fields.js';
import { recordBytes } from './record-chunk.js';
import { revisionOf } from './response-revision.js';

/** The attributes of a caller that appear in the audit log. */
export interface AuditCaller {
  readonly username: string;
  readonly commonName?: string | undefined;
  readonly peer: string;
}

/** The result of one request. */
export interface AuditOutcome {
  readonly call: AuditCaller;
  /** Start time on the monotonic clock, ms. */
  readonly started: number;
  /** JSON members about the request and the response, each preceded by a comma. */
  readonly members: string;
  readonly requestBytes: number;
  readonly responseBytes: number;
  readonly code: GrpcCode;
}

export interface AuditLinesOptions {
  readonly queue: AuditQueue;
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  /** Whether reads are logged, too. */
  readonly reads: boolean;
}

/** Maximum number of callers whose JSON members are cached; the cache is keyed by address. */
const MAX_CALLERS = 1000;

interface KnownCaller extends AuditCaller {
  readonly members: Buffer;
}

/**
 * Caches the JSON members that describe a caller. The cache has one entry per address. The entry is
 * replaced if another user calls from that address.
 */
export class KnownCallers {
  readonly #callers = new Map<string, KnownCaller>();
  #last: KnownCaller | undefined;

  members(call: AuditCaller): Buffer {
    const last = this.#last;
    if (last !== undefined && isSame(last, call)) return last.members;
    let caller = this.#callers.get(call.peer);
    if (caller === undefined || !isSame(caller, call)) {
      const { username, commonName = '', peer } = call;
      const user = textMember('user', username);
      const cn = textMember('cn', commonName);
      const members = Buffer.from(`${user}${cn}${textMember('peer', peer)}`);
      caller = { username, commonName: call.commonName, peer, members };
      if (this.#callers.size >= MAX_CALLERS) this.#callers.clear();
      this.#callers.set(peer, caller);
    }
    this.#last = caller;
    return caller.members;
  }
}

function isSame(left: AuditCaller, right: AuditCaller): boolean {
  return (
    left.peer === right.peer &&
    left.username === right.username &&
    left.commonName === right.commonName
  );
}

/** Adds records about the calls of one method to the queue. */
export class AuditLines {
  readonly isRead: boolean;
  readonly #options: AuditLinesOptions;
  readonly #method: number;
  readonly #callers: KnownCallers;

  constructor(
    path: string,
    { callers, ...options }: AuditLinesOptions & { readonly callers: KnownCallers },
  ) {
    this.#callers = callers;
    this.isRead = isReadMethod(path);
    this.#method = methodNumber(path);
    this.#options = options;
  }

  /**
   * Whether a request must be logged. Even if logging of reads is off, failed reads are logged,
   * unless they were cancelled.
   */
  wants(code: GrpcCode, isRead = this.isRead): boolean {
    return !isRead || this.#options.reads || !(code === GrpcCode.OK || code === GrpcCode.Canceled);
  }

  write({ call, started, members, requestBytes, responseBytes, code }: AuditOutcome): void {
    const { clock, queue } = this.#options;
    const caller = this.#callers.members(call);
    const text = `${members},"request_bytes":${requestBytes},"response_bytes":${responseBytes}`;
    const bytes = Buffer.byteLength(text);
    const now = clock.monotonicMillis();
    queue
      .room(recordBytes(caller, bytes))
      ?.addMembers(this.#method, code, started, now, caller, text, bytes);
  }

  /**
   * Like {@link write}, for a request that succeeded. The record contains the request itself,
   * without the bytes from `cut` to `cutEnd`, and the log thread extracts the JSON members from it.
   */
  writeExcerpt(
    call: AuditCaller,
    started: number,
    request: Uint8Array,
    cut: number,
    cutEnd: number,
    response: ResponseMessage,
  ): void {
    const { clock, queue } = this.#options;
    const caller = this.#callers.members(call);
    const revision = revisionOf(headOf(response));
    const now = clock.monotonicMillis();
    queue
      .room(recordBytes(caller, request.length))
      ?.addExcerpt(
        this.#method,
        started,
        now,
        caller,
        request,
        cut,
        cutEnd,
        response.length,
        revision,
      );
  }
}

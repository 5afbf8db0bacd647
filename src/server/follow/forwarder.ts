import { etcdError } from '../../protocol/proto/errors.js';
import { AlarmType, type ResponseHeader } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { notCopied, unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import type { WriteGate } from './write-gate.js';

/** Maximum number of calls that wait for the source or for the copy. */
const MAX_WAITING_CALLS = 20_000;

/** A call that changes something at the source. */
export interface ForwardedCall<Response> {
  /** Checks the caller's permissions, which are the same here as at the source. */
  readonly authorize: () => Promise<void>;
  readonly send: () => Promise<Response>;
  /** Whether the call has changed a key. Default: it has not. */
  readonly changedKeys?: (response: Response) => boolean;
  /** For a call about a lease: whether the promoted cluster has the call's effect. */
  readonly isTakenOver?: (response: Response) => boolean;
  /** Whether the call can make the database grow. */
  readonly needsSpace?: boolean;
  readonly signal: AbortSignal;
}

/**
 * Keeps the calls of a following cluster linearizable. Both clusters share one history: that of the
 * source up to the promotion, and that of this cluster afterwards. A call is answered only when the
 * copy contains what it saw or did. What reached the source after the promotion is not part of
 * that history, so the call is then carried out here.
 */
export class Forwarder {
  readonly #parts: FollowParts;
  readonly #gate: WriteGate;
  #waiting = 0;

  constructor(parts: FollowParts, gate: WriteGate) {
    this.#parts = parts;
    this.#gate = gate;
  }

  /** @throws RpcError Unavailable unless there is a complete copy */
  requireCopy(): void {
    if (!this.#parts.member.following.hasCopy) throw notCopied();
  }

  /** Resolves when the copy has all changes that the source had made before this call. */
  catchUp(signal?: AbortSignal): Promise<void> {
    const { member, source, log } = this.#parts;
    return this.#counted(async () => {
      if (member.following.isPromoted) return;
      this.#requireCurrent();
      const { copy, revision } = member.following.state;
      try {
        const position = await source.position();
        this.#requireSameSource(position.clusterId, position.revision >= revision);
        await log.untilCopied(position.revision, signal);
        this.#requireCurrent(copy);
      } catch (error) {
        if (!member.following.isPromoted) throw error;
      }
    });
  }

  /** @returns the source's response with this member's header; undefined if the call is for us */
  forward<Response extends { header: ResponseHeader | undefined }>(
    call: ForwardedCall<Response>,
  ): Promise<Response | undefined> {
    return this.#counted(() => this.#forward(call));
  }

  async #forward<Response extends { header: ResponseHeader | undefined }>(
    call: ForwardedCall<Response>,
  ): Promise<Response | undefined> {
    const { member, log } = this.#parts;
    const { following } = member;
    const { changedKeys, isTakenOver, signal } = call;
    // A member that is cut off from its cluster may not know of a promotion, or of new permissions.
    await member.linearizableRead();
    if (following.isPromoted) return undefined;
    this.#requireCurrent();
    await call.authorize();
    if (call.needsSpace && member.alarms.has(AlarmType.NOSPACE)) throw etcdError('NoSpace');
    const { copy, revision: before } = following.state;
    const revisionOf = (response: Response): number | undefined =>
      changedKeys?.(response) ? response.header?.revision : undefined;
    const response = await this.#gate.pass(call.send, revisionOf, signal);
    if (response === undefined) return undefined;
    const { clusterId = 0n, revision = 0 } = response.header ?? {};
    // A member of the source may answer a lease call with an old revision.
    this.#requireSameSource(clusterId, isTakenOver !== undefined || revision >= before);
    await log.untilCopied(revision, signal);
    this.#requireCurrent(copy);
    if (isTakenOver !== undefined) {
      // Leases have no revisions. A promotion that begins after this point reads them anew.
      await member.linearizableRead();
      await this.#gate.whenOpen(signal);
      if (following.isPromoted && !isTakenOver(response)) return undefined;
    } else if (following.state.revision < revision) {
      return undefined;
    }
    return { ...response, header: member.header(Math.min(revision, following.state.revision)) };
  }

  #requireCurrent(copy?: bigint): void {
    const { following } = this.#parts.member;
    const isReplaced = copy !== undefined && copy !== following.state.copy;
    const isOutdated = following.state.isOutdated && !following.isPromoted;
    if (!following.hasCopy || isOutdated || isReplaced) throw notCopied();
  }

  #requireSameSource(clusterId: bigint, continuesCopy: boolean): void {
    if (continuesCopy && clusterId === this.#parts.member.following.state.sourceClusterId) return;
    throw unavailable('the source was restored or replaced, and must be copied again');
  }

  async #counted<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#waiting >= MAX_WAITING_CALLS) throw etcdError('RequestTooManyRequests');
    this.#waiting++;
    try {
      return await work();
    } finally {
      this.#waiting--;
    }
  }
}

import { etcdError } from '../../protocol/proto/errors.js';
import { AlarmType, type ResponseHeader } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { hasWrites, type Write } from './copied-write.js';
import { copyIsFull, notCopied } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';
import { sharedCall } from './shared-call.js';
import { checkLastChange, continues, otherHistory } from './source-history.js';
import type { WriteGate } from './write-gate.js';

/** Maximum number of calls that wait for the source or for the copy. */
const MAX_WAITING_CALLS = 20_000;
/** A call is sent without another check if the source had the copy's history this recently, in ms. */
const CHECKED_MILLIS = 100;

/** A call that changes something at the source. */
export interface ForwardedCall<Response> {
  /** Checks the caller's permissions, which are the same here as at the source. */
  readonly authorize: () => Promise<void>;
  readonly send: () => Promise<Response>;
  /** For a call about keys: its operations that have changed some. */
  readonly writesOf?: (response: Response) => readonly Write[];
  /** For a call about a lease: whether the promoted cluster has the call's effect. */
  readonly isTakenOver?: (response: Response) => boolean;
  /** The lease that the call renews. */
  readonly renews?: bigint;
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
  #checkedMillis = Number.NEGATIVE_INFINITY;

  /** @throws RpcError Unavailable if the source does not have the last change that was copied */
  readonly requireHistory = sharedCall(async () => {
    // Only a copy that has the source's history catches up.
    if (!(await checkLastChange(this.#parts))) await this.catchUp();
    this.#checkedMillis = this.#parts.clock.monotonicMillis();
  });

  constructor(parts: FollowParts, gate: WriteGate) {
    this.#parts = parts;
    this.#gate = gate;
  }

  /** Whether the copy has stopped for lack of space. */
  get isFull(): boolean {
    return this.#parts.member.alarms.has(AlarmType.NOSPACE);
  }

  /** @throws RpcError Unavailable unless there is a complete copy */
  requireCopy(): void {
    if (!this.#parts.member.following.hasCopy) throw notCopied();
  }

  /** Resolves when the copy has all changes that the source had made before this call. */
  catchUp(signal?: AbortSignal): Promise<void> {
    const { member, source } = this.#parts;
    return this.#counted(async () => {
      if (member.following.isPromoted) return;
      this.#requireCurrent();
      const { state } = member.following;
      try {
        const position = await source.position();
        if (!continues(state, position)) throw otherHistory();
        await this.#untilCopied(position.revision, signal);
        this.#requireCurrent(state.copy);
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
    const { member, clock } = this.#parts;
    const { following } = member;
    const { writesOf, isTakenOver, signal } = call;
    // A member that is cut off from its cluster may not know of a promotion, or of new permissions.
    await member.linearizableRead();
    if (following.isPromoted) return undefined;
    this.#requireCurrent();
    await call.authorize();
    if (call.needsSpace && this.isFull) throw etcdError('NoSpace');
    if (writesOf !== undefined && this.isFull) throw copyIsFull();
    // A write would give an empty source its first key, and so make it replace the copy.
    if (clock.monotonicMillis() - this.#checkedMillis > CHECKED_MILLIS) {
      await this.requireHistory().catch((error: unknown) => {
        if (!following.isPromoted) throw error;
      });
    }
    const before = following.state;
    const revisionOf = (response: Response): number | undefined =>
      writesOf?.(response).length ? response.header?.revision : undefined;
    const send = (): Promise<Response> => {
      if (call.renews !== undefined) this.#gate.noteRenewal(call.renews);
      return call.send();
    };
    const response = await this.#gate.pass(send, revisionOf, signal);
    if (response === undefined) return undefined;
    const { clusterId = 0n, revision = 0 } = response.header ?? {};
    // A member of the source may answer a lease call with an old revision.
    const reached = isTakenOver === undefined ? revision : before.revision;
    if (!continues(before, { clusterId, revision: reached })) throw otherHistory();
    await this.#untilCopied(revision, signal);
    this.#requireCurrent(before.copy);
    if (isTakenOver !== undefined) {
      // Leases have no revisions. A promotion that begins after this point reads them anew.
      await member.linearizableRead();
      await this.#gate.whenOpen(signal);
      if (following.isPromoted && !isTakenOver(response)) return undefined;
    } else if (following.state.revision < revision) {
      return undefined;
    } else {
      await this.#requireWrites(revision, writesOf?.(response) ?? []);
    }
    return { ...response, header: member.header(Math.min(revision, following.state.revision)) };
  }

  #requireCurrent(copy?: bigint): void {
    const { following } = this.#parts.member;
    const isReplaced = copy !== undefined && copy !== following.state.copy;
    const isOutdated = following.state.isOutdated && !following.isPromoted;
    if (!following.hasCopy || isOutdated || isReplaced) throw notCopied();
  }

  async #requireWrites(revision: number, writes: readonly Write[]): Promise<void> {
    const { store } = this.#parts.member;
    if (writes.length === 0) return;
    if (revision <= store.compactRevision) await this.requireHistory();
    else if (!hasWrites(store, revision, writes)) throw otherHistory();
  }

  async #untilCopied(revision: number, signal: AbortSignal | undefined): Promise<void> {
    const { member, log } = this.#parts;
    const { state, isPromoted } = member.following;
    if (this.isFull && !isPromoted && state.revision < revision) throw copyIsFull();
    await log.untilCopied(revision, signal);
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

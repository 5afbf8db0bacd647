import { errorMessage } from '../../base/errors.js';
import type { Timer } from '../../base/platform/time/clock.js';
import { MAX_QUIET_MILLIS } from '../../protocol/proto/follow-methods.js';
import type { Hold } from '../../protocol/proto/gen/etcdkitpb/follow.js';
import type { FollowParts } from './follow-parts.js';

/** Any member ends a hold after this time, because the member that began it may be gone. */
const MAX_HOLD_MILLIS = 5000;
/** A member remembers the revisions of at least this many forwarded writes. */
const REMEMBERED_WRITES = 200_000;
/** A member remembers a forwarded renewal for this long, in ms. */
const RENEWAL_MILLIS = 2 * MAX_QUIET_MILLIS;

/**
 * Lets this member's writes pass to the source unless a promotion holds them. When a hold begins,
 * the member waits for the writes that are on their way, and reports their revisions and the
 * leases that it has renewed. The promotion can then tell them from those of other clients.
 */
export class WriteGate {
  readonly #parts: FollowParts;
  readonly #onTheirWay = new Set<Promise<unknown>>();
  #revisions: number[] = [];
  /** When each lease was last renewed through this member, the oldest first. */
  readonly #renewals = new Map<bigint, number>();
  #holdId: bigint | undefined;
  #expiry: Timer | undefined;
  #stopListening: (() => void) | undefined;

  constructor(parts: FollowParts) {
    this.#parts = parts;
  }

  start(): void {
    this.#stopListening = this.#parts.member.following.onChange(() => this.#noteHold());
    this.#noteHold();
  }

  stop(): void {
    this.#stopListening?.();
    this.#expiry?.cancel();
  }

  /** Resolves when there is no hold. Another one may have begun when the caller continues. */
  whenOpen(signal: AbortSignal): Promise<void> {
    const { member, log } = this.#parts;
    return log.until(() => member.following.state.hold === undefined, { signal });
  }

  /**
   * Sends a write as soon as there is no hold.
   * @param revisionOf returns the revision that the write created, if it changed a key
   * @returns undefined, without sending, if the cluster was promoted
   */
  async pass<Response>(
    send: () => Promise<Response>,
    revisionOf: (response: Response) => number | undefined,
    signal: AbortSignal,
  ): Promise<Response | undefined> {
    const { following } = this.#parts.member;
    while (following.state.hold !== undefined) await this.whenOpen(signal);
    if (following.isPromoted) return undefined;
    const sending = send().then((response) => {
      this.#remember(revisionOf(response));
      return response;
    });
    this.#onTheirWay.add(sending);
    try {
      return await sending;
    } finally {
      this.#onTheirWay.delete(sending);
    }
  }

  /** Must be called when a renewal is sent to the source. */
  noteRenewal(lease: bigint): void {
    this.#renewals.delete(lease);
    this.#renewals.set(lease, this.#parts.clock.monotonicMillis());
    this.#forgetRenewals();
  }

  #forgetRenewals(): void {
    const oldest = this.#parts.clock.monotonicMillis() - RENEWAL_MILLIS;
    for (const [lease, millis] of this.#renewals) {
      if (millis >= oldest && this.#renewals.size <= REMEMBERED_WRITES) return;
      this.#renewals.delete(lease);
    }
  }

  #remember(revision: number | undefined): void {
    if (revision === undefined) return;
    if (this.#revisions.push(revision) < 2 * REMEMBERED_WRITES) return;
    this.#revisions = this.#revisions.slice(-REMEMBERED_WRITES);
  }

  #noteHold(): void {
    const { member, clock, log } = this.#parts;
    const { hold } = member.following.state;
    if (hold?.id === this.#holdId) return;
    this.#holdId = hold?.id;
    this.#expiry?.cancel();
    if (hold === undefined) return;
    this.#expiry = clock.setPeriodic(MAX_HOLD_MILLIS, () => {
      this.#logFailure('end a hold', log.propose({ $case: 'release', value: hold.id }));
    });
    this.#logFailure('report forwarded writes', this.#report(hold));
  }

  async #report({ id, afterRevision }: Hold): Promise<void> {
    const { member, log } = this.#parts;
    await Promise.allSettled(this.#onTheirWay);
    const revisions = this.#revisions.filter((revision) => revision > afterRevision);
    this.#forgetRenewals();
    const leases = [...this.#renewals.keys()].filter((lease) => member.lessor.has(lease));
    const value = { hold: id, memberId: member.cluster.localMemberId, revisions, leases };
    // A restarted member applies old holds again, and a promoted cluster may have members of etcd.
    if (this.#holdId === id) await log.propose({ $case: 'drained', value });
  }

  #logFailure(what: string, work: Promise<unknown>): void {
    work.catch((error: unknown) => {
      this.#parts.logger.warn(`failed to ${what}`, { error: errorMessage(error) });
    });
  }
}

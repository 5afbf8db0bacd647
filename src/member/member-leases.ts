import { type KeyText, keyBytes } from '../base/bytes.js';
import { etcdError, isEtcdError } from '../protocol/proto/errors.js';
import {
  LeaseCheckpointRequest,
  LeaseRevokeRequest,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Message } from '../raft/types.js';
import { PendingRevocations } from './apply/pending-revocations.js';
import type { RequestOf, ResultOf } from './apply/requests.js';
import type { Caller } from './auth/caller.js';
import type { Leadership } from './leadership/leadership.js';
import {
  handoverIn,
  handoverMessages,
  type LeaseHandover,
  MAX_HANDED_LEASES,
} from './lease/lease-handover.js';
import { LeaseKeeper } from './lease/lease-keeper.js';
import { type LeaseTime, RemoteLeases } from './lease/remote-leases.js';
import type { MemberParts } from './member-parts.js';
import type { PeerTransport } from './ports/peer-transport.js';
import { type DiskWaits, StallWatch } from './raft-loop/stall-watch.js';
import type { Ticker } from './raft-loop/ticker.js';

/** The parts of `LocalMember` that leases need. */
interface LeaseHolder {
  readonly isLeader: boolean;
  readonly term: number;
  readonly appliedIndex: number;
  readonly transport: Pick<PeerTransport, 'send'>;
  readonly electionMillis: number;
  readonly requestTimeoutMillis: number;
  propose<Kind extends 'leaseRevoke' | 'leaseCheckpoint'>(
    kind: Kind,
    request: RequestOf<Kind>,
    payload: Uint8Array,
    caller?: Caller,
  ): Promise<ResultOf<Kind>>;
  linearizableRead(): Promise<void>;
  whenApplied(timeoutMillis: number): Promise<void>;
}

export interface MemberLeasesOptions {
  readonly parts: Pick<
    MemberParts,
    | 'lessor'
    | 'node'
    | 'following'
    | 'clock'
    | 'logger'
    | 'metrics'
    | 'cluster'
    | 'calls'
    | 'auth'
    | 'settings'
  >;
  readonly member: LeaseHolder;
  readonly leadership: Leadership;
  readonly ticks: Pick<Ticker, 'wasSteady'>;
  readonly diskWaits: () => DiskWaits;
}

/**
 * Renews leases and reads their remaining time. The leader does this locally; other members send a
 * request to the leader.
 */
export class MemberLeases {
  readonly #options: MemberLeasesOptions;
  readonly #keeper: LeaseKeeper;
  readonly #remote: RemoteLeases;
  /** Monotonic time in ms at which the leadership was last confirmed. */
  #provedMillis = Number.NEGATIVE_INFINITY;
  /**
   * Whether {@link stop} was called, so that leases no longer expire. A read-only server calls
   * `stop` at startup.
   */
  #isStopped = false;
  /** The last term in which this member's leadership was confirmed. */
  #ledTerm = 0;
  readonly #revocations: PendingRevocations;
  /** From the last leader that resigned. */
  #handover: LeaseHandover | undefined;
  /** Renewals that wait on this member. Each holds up the later ones of its stream. */
  #waitingRenewals = 0;

  constructor(options: MemberLeasesOptions) {
    this.#options = options;
    this.#keeper = this.#newKeeper();
    const { parts, member, leadership } = options;
    this.#revocations = new PendingRevocations(parts.node.raft.core);
    this.#remote = new RemoteLeases({
      cluster: parts.cluster,
      leadership,
      calls: parts.calls,
      clock: parts.clock,
      electionMillis: member.electionMillis,
      timeoutMillis: member.requestTimeoutMillis,
    });
  }

  start(): void {
    this.#keeper.start();
    const { parts, member } = this.#options;
    let wasActive = parts.following.isActive;
    parts.following.onChange(() => {
      const { isActive } = parts.following;
      if (isActive === wasActive) return;
      wasActive = isActive;
      if (isActive) parts.lessor.demote();
      else if (member.isLeader && member.term === this.#ledTerm) this.takeOver();
    });
  }

  /**
   * Called when this member's leadership is confirmed. From now on it lets leases expire, unless
   * they are copies of another cluster's leases.
   */
  takeOver(): void {
    const { parts, member } = this.#options;
    this.#ledTerm = member.term;
    const handed = this.#takeHandedMillis();
    if (!parts.following.isActive) parts.lessor.promote(member.electionMillis, handed);
  }

  /** Called when this member resigns. The next leader then does not start the leases again. */
  handOver(): void {
    const { parts, member } = this.#options;
    const { lessor, cluster } = parts;
    if (!lessor.isPrimary || this.#isStopped) return;
    const remainingMillis = new Map<bigint, number>();
    for (const lease of lessor.all()) {
      if (remainingMillis.size === MAX_HANDED_LEASES) break;
      // A later entry may grant another lease under the id of a revoked one.
      if (this.#revocations.has(lease.id, member.appliedIndex)) continue;
      remainingMillis.set(lease.id, lessor.remainingMillis(lease));
    }
    lessor.demote();
    this.#handover = { term: member.term, remainingMillis };
    const from = cluster.localMemberId;
    const others = cluster.members().flatMap(({ id }) => (id === from ? [] : [id]));
    member.transport.send(handoverMessages(this.#handover, from, others));
  }

  /** Keeps what another member's {@link handOver} has sent. Returns false for other messages. */
  receive(message: Message): boolean {
    const handover = handoverIn(message);
    if (handover === undefined) return false;
    if (handover.term > (this.#handover?.term ?? 0)) this.#handover = handover;
    return true;
  }

  /**
   * The times are outdated if a leader in between has renewed leases. It has then committed an
   * entry, which is in this leader's log.
   */
  #takeHandedMillis(): LeaseHandover['remainingMillis'] | undefined {
    const handover = this.#handover;
    this.#handover = undefined;
    if (handover === undefined) return undefined;
    const { log, term } = this.#options.parts.node.raft.core;
    const previous = log.findConflictByTerm(log.committed, term - 1);
    return previous.term === handover.term ? handover.remainingMillis : undefined;
  }

  stop(): void {
    this.#isStopped = true;
    this.#keeper.stop();
  }

  /**
   * Renews a lease for its full TTL.
   * @returns the granted TTL, in seconds
   * @throws EtcdError LeaseNotFound, NoLeader, LeaderChanged, Timeout, Canceled, Stopped; the
   *   reason of `signal` if it is aborted
   */
  async renew(id: bigint, signal: AbortSignal): Promise<number> {
    if (this.#options.member.isLeader) {
      try {
        return await this.renewHere(id, signal);
      } catch (error) {
        // This member has lost the leadership. Ask the new leader.
        if (!isEtcdError(error, 'NotPrimaryLessor')) throw error;
      }
    }
    return this.#remote.renew(id, signal);
  }

  /**
   * A synchronous fast path for {@link renew}. Renews the lease if this member is certain to be the
   * leader, and the lease exists, has not expired and has no checkpoint. Otherwise returns
   * undefined and does nothing.
   */
  renewNow(id: bigint): number | undefined {
    const { parts, member, ticks } = this.#options;
    const { lessor, clock } = parts;
    if (!member.isLeader || !ticks.wasSteady(this.#provedMillis, clock.monotonicMillis())) {
      return undefined;
    }
    const canRenew =
      lessor.isPrimary &&
      lessor.has(id) &&
      !lessor.isExpired(id) &&
      !lessor.needsCheckpointReset(id);
    return canRenew ? lessor.renew(id) : undefined;
  }

  /**
   * Like {@link renew}, but fails if this member is not the leader.
   * @throws EtcdError LeaseNotFound, NotPrimaryLessor, LeaderChanged, Timeout, Stopped; the reason
   *   of `signal` if it is aborted
   */
  async renewHere(id: bigint, signal: AbortSignal): Promise<number> {
    this.#options.parts.lessor.prolong(id);
    return this.#whileRenewalWaits(async () => {
      await this.#ensureLeadership();
      return this.#keeper.renew(id, signal);
    });
  }

  /**
   * Resolves when this member has applied the committed entries that grant or revoke a lease, so
   * that it can answer a forwarded renewal. Other entries may still wait for the disk.
   * @throws EtcdError TimeoutWaitAppliedIndex, Stopped
   */
  async whenCurrent(id: bigint, timeoutMillis: number): Promise<void> {
    const { parts, member } = this.#options;
    const { lessor } = parts;
    const exists = lessor.isPrimary && lessor.has(id);
    if (exists && !this.#revocations.has(id, member.appliedIndex)) return;
    await this.#whileRenewalWaits(() => member.whenApplied(timeoutMillis));
  }

  async #whileRenewalWaits<Result>(wait: () => Promise<Result>): Promise<Result> {
    this.#waitingRenewals++;
    try {
      return await wait();
    } finally {
      this.#waitingRenewals--;
    }
  }

  /**
   * Returns the remaining time of a lease, or undefined if it does not exist.
   * @throws EtcdError NoLeader, LeaderChanged, Timeout, Stopped
   */
  async timeToLive(id: bigint, wantsKeys: boolean): Promise<LeaseTime | undefined> {
    if (!this.#options.member.isLeader) return this.#remote.timeToLive(id, wantsKeys);
    return this.timeToLiveHere(id, wantsKeys);
  }

  /**
   * Like {@link timeToLive}, but never asks the leader.
   * @throws EtcdError LeaderChanged if the lease exists but this member is not the leader
   */
  timeToLiveHere(id: bigint, wantsKeys: boolean): LeaseTime | undefined {
    const { lessor } = this.#options.parts;
    const lease = lessor.get(id);
    if (lease === undefined) return undefined;
    if (!lessor.isPrimary) throw etcdError('LeaderChanged');
    return {
      ttlSeconds: this.#isStopped
        ? lease.ttlSeconds
        : Math.trunc(lessor.remainingMillis(lease) / 1000),
      grantedTtlSeconds: lease.ttlSeconds,
      keys: wantsKeys ? bytesOf([...lease.keys]) : [],
    };
  }

  #newKeeper(): LeaseKeeper {
    const { parts, member, diskWaits } = this.#options;
    const { lessor, clock, logger, metrics, auth } = parts;
    const stalls = new StallWatch();
    return new LeaseKeeper({
      lessor,
      clock,
      logger,
      revoke: async (ID) => {
        await this.#ensureLeadership();
        const payload = LeaseRevokeRequest.encode({ ID }).finish();
        await member.propose('leaseRevoke', { ID }, payload, auth.rootCaller());
      },
      checkpoint: (request) =>
        member.propose('leaseCheckpoint', request, LeaseCheckpointRequest.encode(request).finish()),
      catchUp: () => member.linearizableRead(),
      isStalled: () => stalls.look(diskWaits()) > 0 && this.#waitingRenewals > 0,
      expired: metrics?.leaseExpired,
    });
  }

  /**
   * Confirms that this member is still the leader. Another leader may have been elected while the
   * process was paused. The old leader must then neither renew leases nor let them expire.
   * @throws EtcdError NotPrimaryLessor, or an error of `linearizableRead`
   */
  async #ensureLeadership(): Promise<void> {
    const { parts, member, ticks } = this.#options;
    const now = parts.clock.monotonicMillis();
    // After a pause, the first timer tick runs before the messages of a new leader are read. A
    // recent tick alone therefore does not prove that this member still leads.
    if (!ticks.wasSteady(this.#provedMillis, now)) {
      await member.linearizableRead();
      this.#provedMillis = now;
    }
    if (!member.isLeader) throw etcdError('NotPrimaryLessor');
  }
}

/**
 * Converts keys lazily, because buffers for all keys of a large lease would use a lot of memory.
 */
function* bytesOf(keys: readonly KeyText[]): Generator<Buffer> {
  for (const key of keys) yield keyBytes(key);
}

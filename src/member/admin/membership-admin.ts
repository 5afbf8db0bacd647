import { errorMessage } from '../../base/errors.js';
import { type Counter, silentCounter } from '../../base/metrics.js';
import type { Clock } from '../../base/platform/time/clock.js';
import {
  EtcdError,
  type EtcdErrorName,
  etcdError,
  isEtcdError,
} from '../../protocol/proto/errors.js';
import { ConfChangeType } from '../../raft/confchange/conf-change.js';
import type { RaftStatus } from '../../raft/status.js';
import { additionContext, promotionContext, updateContext } from '../membership/change-context.js';
import type { Cluster } from '../membership/cluster.js';
import { memberId } from '../membership/identity.js';
import { refusalOfReadiness } from '../membership/learner-readiness.js';
import type { Member } from '../membership/member.js';
import {
  refusalToAddMember,
  refusalToPromoteMember,
  refusalToRemoveMember,
} from '../membership/reconfiguration-check.js';
import type { PeerCalls } from '../ports/peer-calls.js';
import type { PeerTransport } from '../ports/peer-transport.js';

/**
 * Before a promotion, the leader waits at most this many ms for all committed entries to be
 * applied.
 */
const APPLY_TIMEOUT_MILLIS = 1000;
/** How long a learner may take for the read that shows that it serves, in ms. */
const LEARNER_READ_MILLIS = 2000;
/** Pause before the request is sent to the leader again, in ms. */
const FORWARD_RETRY_MILLIS = 50;
/** Errors from the leader that end the request. After any other error the request is sent again. */
const FINAL_REFUSALS: readonly EtcdErrorName[] = [
  'MemberNotFound',
  'MemberNotLearner',
  'LearnerNotReady',
];

/** A configuration change to propose. The local member assigns its id. */
export interface ProposedChange {
  readonly type: ConfChangeType;
  readonly nodeId: bigint;
  readonly context: Buffer;
}

/** The parts of the local member that membership changes need. */
export interface AdministeredMember {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'wallMillis' | 'setTimer'>;
  readonly cluster: Cluster;
  readonly transport: Pick<PeerTransport, 'activeSince'>;
  readonly calls: Pick<PeerCalls, 'promote' | 'downgradeEnabled'>;
  readonly isLeader: boolean;
  readonly leaderId: bigint;
  readonly requestTimeoutMillis: number;
  raftStatus(): RaftStatus;
  /** Makes a call to the leader, and rejects with LeaderChanged as soon as there is a new one. */
  untilNewLeader<Answer>(call: (signal: AbortSignal) => Promise<Answer>): Promise<Answer>;
  /**
   * Resolves when all entries committed so far are applied; rejects with TimeoutWaitAppliedIndex if
   * that takes too long.
   */
  whenApplied(timeoutMillis: number): Promise<void>;
  /** Resolves with the member list once the change is applied here; rejects if it is refused. */
  changeMembership(change: ProposedChange): Promise<readonly Member[]>;
}

export interface PromotionMetrics {
  readonly promoted: Counter;
  /** Called with the error's text when a promotion fails. */
  readonly notPromoted: (reason: string) => void;
}

export interface MembershipAdminOptions {
  readonly member: AdministeredMember;
  /** The option `--strict-reconfig-check`. */
  readonly isStrict: boolean;
  readonly metrics?: PromotionMetrics;
}

/**
 * Carries out the membership changes that clients request. The caller must check permissions first.
 */
export class MembershipAdmin {
  readonly #member: AdministeredMember;
  readonly #options: MembershipAdminOptions;

  constructor(options: MembershipAdminOptions) {
    this.#member = options.member;
    this.#options = options;
  }

  /**
   * Adds a member that has not started yet.
   * @returns the new member, and all members
   * @throws EtcdError MemberNotEnoughStarted, Unhealthy, PeerURLExist, MemberExist,
   *   TooManyLearners, or an error of the proposal
   */
  async add(
    peerUrls: readonly string[],
    isLearner: boolean,
  ): Promise<{ readonly member: Member; readonly members: readonly Member[] }> {
    const { isStrict } = this.#options;
    const refusal = isStrict ? refusalToAddMember(this.#view(), isLearner) : undefined;
    if (refusal !== undefined) throw refusal;
    const sorted = [...peerUrls].sort();
    const unixSeconds = Math.floor(this.#member.clock.wallMillis() / 1000);
    // The time makes the id unique: a removed member's URLs can be used again, but its id can't.
    const id = memberId(sorted, '', unixSeconds);
    const member: Member = { id, peerUrls: sorted, isLearner, name: '', clientUrls: [] };
    const members = await this.#member.changeMembership({
      type: isLearner ? ConfChangeType.AddLearnerNode : ConfChangeType.AddNode,
      nodeId: id,
      context: additionContext(member),
    });
    return { member, members };
  }

  /**
   * @throws EtcdError MemberNotEnoughStarted, Unhealthy, MemberNotFound, or an error of the
   *   proposal
   */
  async remove(id: bigint): Promise<readonly Member[]> {
    const { isStrict } = this.#options;
    const refusal = isStrict ? refusalToRemoveMember(this.#view(), id) : undefined;
    if (refusal !== undefined) throw refusal;
    const change = { type: ConfChangeType.RemoveNode, nodeId: id, context: Buffer.alloc(0) };
    return this.#member.changeMembership(change);
  }

  /**
   * Changes the peer URLs of a member.
   * @throws EtcdError MemberNotFound, PeerURLExist, or an error of the proposal
   */
  async update(id: bigint, peerUrls: readonly string[]): Promise<readonly Member[]> {
    const { isLearner = false } = this.#member.cluster.member(id) ?? {};
    return this.#member.changeMembership({
      type: ConfChangeType.UpdateNode,
      nodeId: id,
      context: updateContext({ id, isLearner }, peerUrls),
    });
  }

  /**
   * Promotes a learner to a voter. If this member is not the leader, it sends the request to the
   * leader, and repeats it until the leader answers or the request times out.
   * @param authorization the caller's token, which the leader checks
   * @throws EtcdError MemberNotFound, MemberNotLearner, LearnerNotReady, MemberNotEnoughStarted,
   *   TimeoutWaitAppliedIndex, Timeout, NoLeader, Canceled, or an error of the proposal
   */
  async promote(
    id: bigint,
    authorization: string | undefined,
    signal: AbortSignal,
  ): Promise<readonly Member[]> {
    const { clock, cluster, requestTimeoutMillis } = this.#member;
    const deadline = clock.monotonicMillis() + requestTimeoutMillis;
    const wasLearner = cluster.member(id)?.isLearner === true;
    for (let isRepeated = false; ; isRepeated = true) {
      try {
        const members =
          (await this.#promoteAsLeader(id)) ??
          (await this.#promoteAtLeader(id, authorization, signal, deadline));
        if (members !== undefined) return members;
      } catch (error) {
        if (!(isRepeated && wasLearner && isEtcdError(error, 'MemberNotLearner'))) throw error;
        // The learner was promoted during this call, as by an attempt that got no answer. This
        // member may not have applied the promotion yet.
        return cluster
          .members()
          .map((each) => (each.id === id ? { ...each, isLearner: false } : each));
      }
      // Pause even if no leader could be asked. During a leadership change, `leaderId` may name
      // this member although it doesn't lead. Without a pause, the loop would then block the event
      // loop.
      await this.#pause(FORWARD_RETRY_MILLIS);
    }
  }

  /** Returns undefined if this member is not the leader. */
  async #promoteAsLeader(id: bigint): Promise<readonly Member[] | undefined> {
    const { metrics, isStrict } = this.#options;
    const member = this.#member;
    if (!member.isLeader) return undefined;
    try {
      await member.whenApplied(APPLY_TIMEOUT_MILLIS);
      const refusal =
        refusalOfReadiness(member.raftStatus(), id) ??
        (isStrict ? refusalToPromoteMember(member.cluster.members()) : undefined);
      if (refusal !== undefined) throw refusal;
      await this.#requireServing(id);
      const members = await member.changeMembership({
        type: ConfChangeType.AddNode,
        nodeId: id,
        context: promotionContext(id),
      });
      (metrics?.promoted ?? silentCounter).inc();
      return members;
    } catch (error) {
      if (isEtcdError(error, 'NotLeader')) return undefined;
      metrics?.notPromoted(errorMessage(error));
      throw error;
    }
  }

  /**
   * A learner acknowledges a snapshot when it has saved the file, and may then need minutes to
   * import it. The question about a downgrade shows that it has finished: since etcd 3.5, members
   * answer it only after a linearizable read.
   * @throws EtcdError LearnerNotReady
   */
  async #requireServing(id: bigint): Promise<void> {
    const { cluster, calls } = this.#member;
    const learner = cluster.member(id);
    if (learner?.isLearner !== true) return;
    await calls.downgradeEnabled(learner.peerUrls, LEARNER_READ_MILLIS).catch(() => {
      throw etcdError('LearnerNotReady');
    });
  }

  /**
   * Returns undefined if the leader can't be reached or has lost its leadership; the caller tries
   * again.
   */
  async #promoteAtLeader(
    id: bigint,
    authorization: string | undefined,
    signal: AbortSignal,
    deadlineMillis: number,
  ): Promise<readonly Member[] | undefined> {
    if (signal.aborted) throw etcdError('Canceled');
    const { clock, cluster, calls, leaderId } = this.#member;
    const leader = leaderId === cluster.localMemberId ? undefined : cluster.member(leaderId);
    const remaining = deadlineMillis - clock.monotonicMillis();
    if (remaining <= 0) throw etcdError(leader === undefined ? 'NoLeader' : 'Timeout');
    if (leader === undefined) return undefined;
    try {
      return await this.#member.untilNewLeader((givenUp) =>
        calls.promote(leader.peerUrls, id, authorization, remaining, givenUp),
      );
    } catch (error) {
      if (error instanceof EtcdError && FINAL_REFUSALS.includes(error.reason)) throw error;
      return undefined;
    }
  }

  #pause(millis: number): Promise<void> {
    return new Promise((resolve) => this.#member.clock.setTimer(millis, resolve));
  }

  #view() {
    const { clock, cluster, transport } = this.#member;
    return {
      members: cluster.members(),
      localMemberId: cluster.localMemberId,
      activeSince: (id: bigint) => transport.activeSince(id),
      now: clock.monotonicMillis(),
    };
  }
}

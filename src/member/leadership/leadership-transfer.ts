import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { Cluster } from '../membership/cluster.js';
import { formatId, type Member } from '../membership/member.js';
import type { PeerTransport } from '../ports/peer-transport.js';
import type { Leadership } from './leadership.js';

/** Interval at which a stopping member checks whether the transfer can still succeed, in ms. */
const LOOK_MILLIS = 50;
/**
 * Time that a former leader keeps running after a transfer, in ms. Other members may still send it
 * proposals, which it forwards to the new leader.
 */
const STAY_MILLIS = 100;

export interface LeadershipTransferOptions {
  readonly cluster: Cluster;
  readonly leadership: Leadership;
  readonly transport: Pick<PeerTransport, 'activeSince'>;
  readonly clock: Pick<Clock, 'setPeriodic' | 'setTimer'>;
  readonly logger: Logger;
  /** Timeout of a transfer, in ms. */
  readonly timeoutMillis: number;
  /** Asks Raft to transfer the leadership. */
  readonly transfer: (to: bigint) => void;
}

/** Transfers the leadership to another member, on request and before a planned stop. */
export class LeadershipTransfer {
  readonly #options: LeadershipTransferOptions;

  constructor(options: LeadershipTransferOptions) {
    this.#options = options;
  }

  /**
   * Resolves when the other member leads.
   * @throws EtcdError BadLeaderTransferee, TimeoutLeaderTransfer, Stopped
   */
  transferTo(to: bigint): Promise<void> {
    const { cluster, leadership, logger, timeoutMillis, transfer } = this.#options;
    const member = cluster.member(to);
    if (member === undefined || member.isLearner) {
      return Promise.reject(etcdError('BadLeaderTransferee'));
    }
    logger.info('leadership transfer starting', {
      'local-member-id': formatId(cluster.localMemberId),
      'current-leader-member-id': formatId(leadership.leader),
      'transferee-member-id': formatId(to),
    });
    const done = leadership.whenLedBy(to, timeoutMillis);
    transfer(to);
    return done;
  }

  /**
   * Transfers the leadership before this member stops, so that the other members need not hold an
   * election. An error is only logged, and the member stops in any case.
   */
  async handOver(): Promise<void> {
    const { cluster, leadership, logger } = this.#options;
    if (!leadership.isLocal) return;
    const voters = cluster.members().filter(({ isLearner }) => !isLearner);
    if (voters.length < 2) return;
    const successor = this.#longestConnected(voters);
    try {
      if (successor === undefined) throw etcdError('Unhealthy');
      await Promise.race([this.transferTo(successor), this.#whenPointless(successor)]);
      await new Promise<void>((resolve) => this.#options.clock.setTimer(STAY_MILLIS, resolve));
    } catch (error) {
      logger.warn('leadership transfer failed', {
        'local-member-id': formatId(cluster.localMemberId),
        error: String(error),
      });
    }
  }

  /**
   * Resolves when this member no longer leads. Rejects when the successor is disconnected, for
   * example because the whole cluster is being stopped.
   * @throws EtcdError Unhealthy
   */
  #whenPointless(successor: bigint): Promise<void> {
    const { clock, leadership, transport } = this.#options;
    return new Promise((resolve, reject) => {
      const timer = clock.setPeriodic(LOOK_MILLIS, () => {
        const isConnected = transport.activeSince(successor) !== undefined;
        if (leadership.isLocal && isConnected) return;
        timer.cancel();
        if (leadership.isLocal) reject(etcdError('Unhealthy'));
        else resolve();
      });
      leadership.whenLedBy(successor, this.#options.timeoutMillis).then(
        () => timer.cancel(),
        () => timer.cancel(),
      );
    });
  }

  /**
   * Returns the voter that has been connected for the longest time, because it probably has the
   * whole log. Undefined if no voter is connected.
   */
  #longestConnected(voters: readonly Member[]): bigint | undefined {
    let longest: { readonly id: bigint; readonly since: number } | undefined;
    for (const { id } of voters) {
      const since = this.#options.transport.activeSince(id);
      if (since === undefined) continue;
      if (longest === undefined || since < longest.since) longest = { id, since };
    }
    return longest?.id;
  }
}

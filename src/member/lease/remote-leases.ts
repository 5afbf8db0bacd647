import type { Clock } from '../../base/platform/time/clock.js';
import { etcdError, isEtcdError } from '../../protocol/proto/errors.js';
import type { Leadership } from '../leadership/leadership.js';
import type { Cluster } from '../membership/cluster.js';
import type { PeerCalls } from '../ports/peer-calls.js';

/** Pause between two attempts to reach the leader, in ms. */
const RETRY_MILLIS = 50;

export interface LeaseTime {
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  readonly keys: Iterable<Buffer>;
}

export interface RemoteLeasesOptions {
  readonly cluster: Cluster;
  readonly leadership: Pick<Leadership, 'leader' | 'whenAny' | 'untilNewLeader'>;
  readonly calls: Pick<PeerCalls, 'renewLease' | 'leaseTimeToLive'>;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  readonly electionMillis: number;
  /** How long a request may take, in ms. */
  readonly timeoutMillis: number;
}

/**
 * Asks the leader about leases. Only the leader knows how much time they have left. Both calls may
 * be repeated without harm, so they are sent again to each new leader.
 */
export class RemoteLeases {
  readonly #options: RemoteLeasesOptions;

  constructor(options: RemoteLeasesOptions) {
    this.#options = options;
  }

  /**
   * @returns the granted TTL, in seconds
   * @throws EtcdError LeaseNotFound, NoLeader, Timeout, Canceled, Stopped
   */
  renew(id: bigint, signal: AbortSignal): Promise<number> {
    const { calls } = this.#options;
    return this.#ask(signal, (urls, timeout, givenUp) =>
      calls.renewLease(urls, id, timeout, givenUp),
    );
  }

  /**
   * Returns the remaining time of a lease, or undefined if it does not exist.
   * @throws EtcdError NoLeader, Timeout, Stopped
   */
  async timeToLive(id: bigint, wantsKeys: boolean): Promise<LeaseTime | undefined> {
    const { calls } = this.#options;
    const never = new AbortController().signal;
    try {
      return await this.#ask(never, (urls, timeout, givenUp) =>
        calls.leaseTimeToLive(urls, id, wantsKeys, timeout, givenUp),
      );
    } catch (error) {
      if (isEtcdError(error, 'LeaseNotFound')) return undefined;
      throw error;
    }
  }

  async #ask<T>(
    signal: AbortSignal,
    call: (peerUrls: readonly string[], timeoutMillis: number, givenUp: AbortSignal) => Promise<T>,
  ): Promise<T> {
    const { clock, leadership, timeoutMillis } = this.#options;
    const deadline = clock.monotonicMillis() + timeoutMillis;
    for (;;) {
      const urls = await this.#leaderUrls();
      try {
        const remaining = deadline - clock.monotonicMillis();
        return await leadership.untilNewLeader((givenUp) => call(urls, remaining, givenUp));
      } catch (error) {
        if (isEtcdError(error, 'LeaseNotFound')) throw error;
      }
      if (signal.aborted) throw etcdError('Canceled');
      await new Promise<void>((resolve) => clock.setTimer(RETRY_MILLIS, resolve));
      if (clock.monotonicMillis() >= deadline) throw etcdError('Timeout');
    }
  }

  /** @throws EtcdError Stopped; NoLeader if no leader is elected within an election timeout */
  async #leaderUrls(): Promise<readonly string[]> {
    const { cluster, leadership, electionMillis } = this.#options;
    await leadership.whenAny(electionMillis);
    const leader = cluster.member(leadership.leader);
    if (leader === undefined) throw etcdError('NoLeader');
    return leader.peerUrls;
  }
}

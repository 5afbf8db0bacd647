import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { OpenStreams } from './open-streams.js';

/**
 * Number of consecutive checks without a leader before streams are ended. Calls are refused at
 * once, but reopening a stream costs much more, so streams get more time.
 */
const LOOKS_WITHOUT_LEADER = 3;

export interface LeaderLossOptions {
  readonly clock: Pick<Clock, 'setPeriodic'>;
  /** Interval between checks, in ms. It equals the election timeout. */
  readonly intervalMillis: number;
  readonly hasLeader: () => boolean;
  /** The streams that require a leader. */
  readonly streams: OpenStreams;
}

/** Ends streams that require a leader once the member has had no leader for some time. */
export class LeaderLoss {
  readonly #options: LeaderLossOptions;
  #looks = 0;
  #timer: Timer | undefined;

  constructor(options: LeaderLossOptions) {
    this.#options = options;
  }

  start(): void {
    const { clock, intervalMillis } = this.#options;
    this.#timer = clock.setPeriodic(intervalMillis, () => this.#look());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  #look(): void {
    const { hasLeader, streams } = this.#options;
    this.#looks = hasLeader() ? 0 : this.#looks + 1;
    if (this.#looks >= LOOKS_WITHOUT_LEADER) streams.endAll(etcdError('NoLeader'));
  }
}

import type { Logger } from '../../base/logger.js';
import { MINUTE } from '../../base/period.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';

/** Interval at which the open descriptors are counted, ms; as in etcd. */
const LOOK_MILLIS = 10 * MINUTE;
/** A warning is logged if at least this share of the limit is used. */
const WARNING_SHARE = 0.8;

/** The number of open file descriptors of this process, and the limit. Unknown values are 0. */
export interface DescriptorUse {
  readonly used: number;
  readonly limit: number;
}

export interface DescriptorWatchOptions {
  readonly clock: Pick<Clock, 'setPeriodic'>;
  readonly logger: Logger;
  readonly count: () => Promise<DescriptorUse>;
}

/** Warns when few file descriptors are left. */
export class DescriptorWatch {
  readonly #options: DescriptorWatchOptions;
  #timer: Timer | undefined;

  constructor(options: DescriptorWatchOptions) {
    this.#options = options;
  }

  start(): void {
    void this.#look();
    this.#timer = this.#options.clock.setPeriodic(LOOK_MILLIS, () => void this.#look());
  }

  stop(): void {
    this.#timer?.cancel();
  }

  async #look(): Promise<void> {
    const { count, logger } = this.#options;
    const { used, limit } = await count();
    if (used === 0 || used < limit * WARNING_SHARE) return;
    logger.warn('80% of file descriptors are used', { used, limit });
  }
}

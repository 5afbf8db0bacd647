import { formatGoDuration } from '../../base/go-format.js';
import type { Logger } from '../../base/logger.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { BackgroundJob } from '../background-job.js';
import type { CorruptionChecker } from './corruption-checker.js';

export interface CorruptionMonitorOptions {
  readonly checker: Pick<CorruptionChecker, 'periodicCheck' | 'compactHashCheck'>;
  readonly clock: Pick<Clock, 'setPeriodic'>;
  readonly logger: Logger;
  readonly isLeader: () => boolean;
  /** Time between two checks of all keys, in ms; 0 disables them. */
  readonly periodMillis: number;
  /** Time between two checks of the compaction hashes, in ms; 0 disables them. */
  readonly compactHashMillis: number;
}

/** Runs on the leader and periodically checks that all members have the same keys. */
export class CorruptionMonitor implements BackgroundJob {
  readonly #options: CorruptionMonitorOptions;
  readonly #timers: Timer[] = [];
  #isStopped = false;

  constructor(options: CorruptionMonitorOptions) {
    this.#options = options;
  }

  start(): void {
    const { checker, logger, periodMillis, compactHashMillis } = this.#options;
    if (periodMillis > 0) {
      logger.info('enabled corruption checking', {
        interval: formatGoDuration(periodMillis * 1e6),
      });
      this.#repeat(periodMillis, () => checker.periodicCheck());
    }
    if (compactHashMillis > 0) {
      logger.info('enabled compact hash checking', {
        interval: formatGoDuration(compactHashMillis * 1e6),
      });
      this.#repeat(compactHashMillis, () => checker.compactHashCheck());
    }
  }

  stop(): void {
    this.#isStopped = true;
    for (const timer of this.#timers) timer.cancel();
  }

  /** Runs a check periodically. Skips a run if the previous run has not finished. */
  #repeat(millis: number, check: () => Promise<void>): void {
    const { clock, isLeader, logger } = this.#options;
    let isRunning = false;
    const run = async (): Promise<void> => {
      if (isRunning || !isLeader()) return;
      isRunning = true;
      try {
        await check();
      } catch (error) {
        if (!this.#isStopped) logger.warn('failed to check hash KV', { error: String(error) });
      } finally {
        isRunning = false;
      }
    };
    this.#timers.push(clock.setPeriodic(millis, () => void run()));
  }
}

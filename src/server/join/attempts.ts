import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { pause } from '../../base/platform/time/pause.js';
import { failureOf } from './endpoint-clients.js';

/** Pause after a failed attempt, in ms. */
const RETRY_MILLIS = 500;
/** The same failure is logged at most once in this time, in ms. */
const REPEAT_LOG_MILLIS = 30_000;

export interface AttemptOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly signal: AbortSignal;
}

/**
 * Repeats an attempt until it succeeds, and logs why it fails.
 * @param message the log message for a failure
 * @param onFailure may throw to give up
 * @throws the signal's reason when it is aborted
 */
export async function untilSuccess<Result>(
  options: AttemptOptions,
  message: string,
  attempt: () => Promise<Result>,
  onFailure: (error: unknown) => void = () => {},
): Promise<Result> {
  const { clock, logger, signal } = options;
  let logged: { readonly reason: string; readonly at: number } | undefined;
  for (;;) {
    signal.throwIfAborted();
    try {
      return await attempt();
    } catch (error) {
      signal.throwIfAborted();
      onFailure(error);
      const reason = failureOf(error);
      const at = clock.monotonicMillis();
      if (reason !== logged?.reason || at - logged.at >= REPEAT_LOG_MILLIS) {
        logger.warn(message, { reason });
        logged = { reason, at };
      }
    }
    await pause(RETRY_MILLIS, options);
  }
}

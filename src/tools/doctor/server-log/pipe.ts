/** Reads a pipe that may never end. */

import type { Readable } from 'node:stream';
import { durationText } from '../../../base/period.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';

/** A pipe, such as that of `journalctl -f`, is read for at least this long unless it ends. */
const MIN_PIPE_MILLIS = 10_000;
/** From then on it is read while it still delivers the past, which is checked at this interval. */
const PIPE_CHECK_MILLIS = 3000;
const MAX_PIPE_MILLIS = 300_000;

/**
 * Yields the bytes of a pipe until it ends, or has caught up with the present. While a pipe
 * delivers the past, the times in it advance much faster than the clock.
 */
export async function* untilCaughtUp(
  stream: Readable,
  latestTime: () => number,
  onLeft: (reason: string, isCatchingUp: boolean) => void,
): AsyncGenerator<Buffer> {
  const started = nodeClock.monotonicMillis();
  const elapsed = (): number => nodeClock.monotonicMillis() - started;
  const iterator: AsyncIterator<Buffer | string> = stream[Symbol.asyncIterator]();
  let nextCheck = MIN_PIPE_MILLIS - PIPE_CHECK_MILLIS;
  let timeAtCheck = Number.NEGATIVE_INFINITY;
  let pending = iterator.next();
  for (;;) {
    const result = await within(pending, nextCheck - elapsed());
    if (result?.done) return;
    if (result !== undefined) {
      yield typeof result.value === 'string' ? Buffer.from(result.value) : result.value;
    }
    if (elapsed() >= nextCheck) {
      const isCatchingUp = Math.abs(latestTime() - timeAtCheck) > 3 * PIPE_CHECK_MILLIS;
      if (!isCatchingUp || elapsed() > MAX_PIPE_MILLIS) {
        onLeft(`no end after ${durationText(elapsed())}`, isCatchingUp);
        return;
      }
      timeAtCheck = latestTime();
      nextCheck = elapsed() + PIPE_CHECK_MILLIS;
    }
    if (result !== undefined) pending = iterator.next();
  }
}

/** Resolves with undefined if the promise takes longer than `millis`. */
function within<T>(promise: Promise<T>, millis: number): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const timer = nodeClock.setTimer(Math.max(millis, 1), () => resolve(undefined));
    promise.finally(() => timer.cancel()).then(resolve, reject);
  });
}

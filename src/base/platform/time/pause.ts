import type { Clock } from './clock.js';

export interface PauseOptions {
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly signal: AbortSignal;
}

/** Waits for `millis` milliseconds, or until the signal is aborted. */
export async function pause(millis: number, { clock, signal }: PauseOptions): Promise<void> {
  if (signal.aborted) return;
  await new Promise<void>((resolve) => {
    const end = (): void => {
      timer.cancel();
      signal.removeEventListener('abort', end);
      resolve();
    };
    const timer = clock.setTimer(millis, end);
    signal.addEventListener('abort', end);
  });
}

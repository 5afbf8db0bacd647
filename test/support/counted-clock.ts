import type { Clock, Timer } from '../../src/base/platform/time/clock.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';

/** A real clock that counts the timers that are still pending. */
export class CountedClock implements Clock {
  readonly #open = new Set<Timer>();

  /** Number of timers that have neither fired nor been cancelled. */
  get openTimers(): number {
    return this.#open.size;
  }

  monotonicMillis(): number {
    return nodeClock.monotonicMillis();
  }

  wallMillis(): number {
    return nodeClock.wallMillis();
  }

  defer(callback: () => void): void {
    nodeClock.defer(callback);
  }

  setTimer(delayMillis: number, callback: () => void): Timer {
    const timer = this.#counted(
      nodeClock.setTimer(delayMillis, () => {
        this.#open.delete(timer);
        callback();
      }),
    );
    return timer;
  }

  setPeriodic(intervalMillis: number, callback: () => void): Timer {
    return this.#counted(nodeClock.setPeriodic(intervalMillis, callback));
  }

  #counted(inner: Timer): Timer {
    const timer: Timer = {
      cancel: () => {
        this.#open.delete(timer);
        inner.cancel();
      },
    };
    this.#open.add(timer);
    return timer;
  }
}

import type { Clock, Timer } from '../../base/platform/time/clock.js';

interface IndexWait {
  readonly index: number;
  readonly timer: Timer | undefined;
  readonly resolve: () => void;
  readonly reject: (error: unknown) => void;
}

/** The timeout of a wait, and the error to reject with when it expires. */
export interface WaitLimit {
  readonly timeoutMillis: number;
  readonly timeoutError: () => Error;
}

/** Tracks callers that are waiting for a log index to be reached. */
export class IndexWaits {
  readonly #clock: Pick<Clock, 'setTimer'>;
  readonly #waits = new Set<IndexWait>();
  #closed: { readonly error: unknown } | undefined;

  constructor(clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock;
  }

  get size(): number {
    return this.#waits.size;
  }

  wait(index: number, limit?: WaitLimit): Promise<void> {
    if (this.#closed !== undefined) return Promise.reject(this.#closed.error);
    return new Promise((resolve, reject) => {
      const timer =
        limit &&
        this.#clock.setTimer(limit.timeoutMillis, () => {
          this.#waits.delete(wait);
          reject(limit.timeoutError());
        });
      const wait: IndexWait = { index, timer, resolve, reject };
      this.#waits.add(wait);
    });
  }

  /** Resolves all waits for `index` or less. */
  wake(index: number): void {
    for (const wait of this.#waits) {
      if (wait.index > index) continue;
      this.#waits.delete(wait);
      wait.timer?.cancel();
      wait.resolve();
    }
  }

  /** Rejects all current and future waits. */
  close(error: unknown): void {
    this.#closed ??= { error };
    const waits = [...this.#waits];
    this.#waits.clear();
    for (const { timer, reject } of waits) {
      timer?.cancel();
      reject(error);
    }
  }
}

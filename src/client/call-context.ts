import { setMaxListeners } from 'node:events';
import type { Clock, Timer } from '../base/platform/time/clock.js';
import type { ConnectionDiagnosis } from './diagnosis.js';
import { type CallError, canceledError, deadlineError } from './errors.js';

/** Time limit and cancellation of a call. */
export interface CallBounds {
  /** When to abandon the call, in milliseconds on the client's monotonic clock. */
  readonly deadlineMillis?: number | undefined;
  /** How long the call may take. If there is also a deadline, the earlier time counts. */
  readonly timeoutMillis?: number | undefined;
  /** Cancels the call when aborted. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Tracks one call across all its attempts. The context ends when the deadline passes or the caller
 * aborts. The creator must call {@link CallContext.dispose}.
 */
export class CallContext {
  readonly deadlineMillis: number | undefined;
  readonly #clock: Clock;
  readonly #signal: AbortSignal | undefined;
  readonly #listeners = new Set<(error: CallError) => void>();
  readonly #timer: Timer | undefined;
  #endedBy: 'deadline' | 'signal' | undefined;

  /** @param defaultTimeoutMillis time limit to use if `bounds` does not set one */
  constructor(clock: Clock, bounds: CallBounds, defaultTimeoutMillis?: number) {
    this.#clock = clock;
    this.deadlineMillis = deadlineOf(bounds, clock, defaultTimeoutMillis);
    this.#signal = bounds.signal;
    if (this.#signal?.aborted) {
      this.#endedBy = 'signal';
      return;
    }
    if (this.#signal !== undefined) {
      // Many calls may share a signal, so disable Node's leak warning for more than ten listeners.
      setMaxListeners(0, this.#signal);
      this.#signal.addEventListener('abort', this.#onAbort);
    }
    if (this.deadlineMillis !== undefined) {
      const delay = Math.max(0, this.deadlineMillis - clock.monotonicMillis());
      this.#timer = clock.setTimer(Math.min(delay, MAX_TIMER_MILLIS), () => this.#end('deadline'));
    }
  }

  /** Returns the error that ends the call, or undefined if the context has not ended. */
  ended(diagnoses: readonly ConnectionDiagnosis[] = []): CallError | undefined {
    if (this.#endedBy === undefined) return undefined;
    return this.#endedBy === 'deadline' ? deadlineError(diagnoses) : canceledError();
  }

  /** Returns the milliseconds left, or undefined if the call has no deadline. */
  remainingMillis(): number | undefined {
    if (this.deadlineMillis === undefined) return undefined;
    return Math.max(0, this.deadlineMillis - this.#clock.monotonicMillis());
  }

  /**
   * Calls `listener` once when the context ends, but not if it has ended already. Returns a
   * function that removes the listener.
   */
  onEnd(listener: (error: CallError) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /**
   * Returns the result of `work`. Rejects early if the context ends; the error contains the
   * `diagnoses`.
   */
  unlessEnded<Result>(
    work: Promise<Result>,
    diagnoses: () => readonly ConnectionDiagnosis[],
  ): Promise<Result> {
    const ended = this.ended(diagnoses());
    if (ended !== undefined) {
      work.catch(() => undefined);
      return Promise.reject(ended);
    }
    return new Promise((resolve, reject) => {
      const stop = this.onEnd((error) => reject(this.ended(diagnoses()) ?? error));
      work.then(resolve, reject).finally(stop);
    });
  }

  /** Waits. Rejects early if the context ends. */
  sleep(millis: number): Promise<void> {
    return new Promise((resolve, reject) => {
      const stop = this.onEnd((error) => {
        timer.cancel();
        reject(error);
      });
      const timer = this.#clock.setTimer(millis, () => {
        stop();
        resolve();
      });
    });
  }

  dispose(): void {
    this.#timer?.cancel();
    this.#signal?.removeEventListener('abort', this.#onAbort);
    this.#listeners.clear();
  }

  readonly #onAbort = (): void => this.#end('signal');

  #end(by: 'deadline' | 'signal'): void {
    if (this.#endedBy !== undefined) return;
    this.#endedBy = by;
    this.#timer?.cancel();
    const error = by === 'deadline' ? deadlineError() : canceledError();
    for (const listener of [...this.#listeners]) {
      listener(error);
    }
    this.#listeners.clear();
  }
}

/**
 * Longest delay of a Node timer, about 25 days. A call with a later deadline times out after this
 * delay, before its deadline.
 */
const MAX_TIMER_MILLIS = 2 ** 31 - 1;

function deadlineOf(
  { deadlineMillis, timeoutMillis }: CallBounds,
  clock: Clock,
  defaultTimeoutMillis: number | undefined,
): number | undefined {
  const timeout =
    timeoutMillis ?? (deadlineMillis === undefined ? defaultTimeoutMillis : undefined);
  if (timeout === undefined) return deadlineMillis;
  return Math.min(deadlineMillis ?? Number.POSITIVE_INFINITY, clock.monotonicMillis() + timeout);
}

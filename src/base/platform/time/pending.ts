import { type PauseOptions, pause } from './pause.js';

type Result<T> = { readonly value: T } | { readonly error: unknown };

/**
 * A promise that can be waited for several times, each time with a timeout. `Promise.race` would
 * keep memory for each attempt until the promise settles.
 */
export class Pending<T> {
  #result: Result<T> | undefined;
  #settle = new AbortController();

  constructor(promise: Promise<T>) {
    promise.then(
      (value) => this.#finish({ value }),
      (error: unknown) => this.#finish({ error }),
    );
  }

  /**
   * Waits for the promise. Returns undefined if it does not settle in this time, or if the signal
   * is aborted first. Throws the error of a rejected promise.
   */
  async within(
    millis: number,
    { clock, signal }: PauseOptions,
  ): Promise<{ readonly value: T } | undefined> {
    if (this.#result === undefined && !signal.aborted) {
      this.#settle = new AbortController();
      const stop = (): void => this.#settle.abort();
      signal.addEventListener('abort', stop);
      await pause(millis, { clock, signal: this.#settle.signal });
      signal.removeEventListener('abort', stop);
    }
    if (this.#result !== undefined && 'error' in this.#result) throw this.#result.error;
    return this.#result;
  }

  #finish(result: Result<T>): void {
    this.#result = result;
    this.#settle.abort();
  }
}

/** Waits for a promise; see {@link SharedWait}. The methods must not throw. */
export interface Waiter {
  proceed(): void;
  fail(error: unknown): void;
}

/**
 * Lets many consecutive waiters wait for the same promise. Unlike `then`, it does not allocate a
 * promise and closures per waiter. The caller must limit the number of waiters.
 */
export class SharedWait {
  /** The promise last passed to {@link add}, and its waiters. Cleared when the promise settles. */
  #last: { readonly promise: Promise<void>; readonly waiters: Waiter[] } | undefined;

  /** Calls one method of `waiter` after the promise has settled, never during this call. */
  add(promise: Promise<void>, waiter: Waiter): void {
    if (this.#last?.promise === promise) this.#last.waiters.push(waiter);
    else this.#begin(promise, [waiter]);
  }

  #begin(promise: Promise<void>, waiters: Waiter[]): void {
    this.#last = { promise, waiters };
    const take = (): Waiter[] => {
      if (this.#last?.waiters === waiters) this.#last = undefined;
      return waiters;
    };
    promise.then(
      () => {
        for (const waiter of take()) waiter.proceed();
      },
      (error: unknown) => {
        for (const waiter of take()) waiter.fail(error);
      },
    );
  }
}

/**
 * Collects clean-up functions and runs them in reverse order. Add a clean-up as soon as its
 * resource is opened, so that a failed start and a normal stop close the same resources.
 */
export class CleanupStack {
  readonly #cleanups: (() => unknown)[] = [];
  #unwinding: Promise<void> | undefined;

  /** @param cleanup may return a promise; the next clean-up waits for it */
  add(cleanup: () => unknown): void {
    this.#cleanups.push(cleanup);
  }

  /**
   * Adds the clean-up of a resource that is still being opened. If the stack is unwound in the
   * meantime, the clean-up waits until the resource is open.
   *
   * @returns `opening`
   */
  own<T>(opening: Promise<T>, close: (part: T) => unknown): Promise<T> {
    // If the resource cannot be opened, the caller gets the error, and there is nothing to close.
    this.add(() => opening.then(close, () => {}));
    return opening;
  }

  /**
   * Removes all clean-ups without running them. Call it when other code has taken over the
   * resources.
   */
  release(): void {
    this.#cleanups.length = 0;
  }

  /**
   * Runs all clean-ups in reverse order, even if some of them fail. Further calls return the same
   * promise.
   *
   * @throws the error of the first clean-up that failed
   */
  unwind(): Promise<void> {
    this.#unwinding ??= this.#runAll();
    return this.#unwinding;
  }

  async #runAll(): Promise<void> {
    const failures: unknown[] = [];
    for (let next = this.#cleanups.pop(); next !== undefined; next = this.#cleanups.pop()) {
      try {
        await next();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }
}

/** Receives the outcome of a {@link Deferred}. */
export interface Receiver<T> {
  resolve(value: T): void;
  reject(error: unknown): void;
}

/**
 * A result that becomes available later. It can be awaited like a promise. On hot paths, use
 * {@link passTo}, which avoids the promises and closures that `await` and `then` allocate for each
 * result.
 */
export class Deferred<T> implements Receiver<T | Promise<T>>, PromiseLike<T> {
  #receiver: Receiver<T> | undefined;
  /** Delivers the outcome if it arrived before a receiver was set. */
  #deliver: ((receiver: Receiver<T>) => void) | undefined;

  /**
   * Sets the result, or adopts the outcome of a promise. Call either this or {@link reject}, and
   * only once.
   */
  resolve(value: T | Promise<T>): void {
    if (value instanceof Promise) this.#adopt(value);
    else this.#fulfil(value);
  }

  reject(error: unknown): void {
    if (this.#receiver === undefined) this.#deliver = (receiver) => passError(receiver, error);
    else passError(this.#takeReceiver(), error);
  }

  #fulfil(value: T): void {
    if (this.#receiver === undefined) this.#keep(value);
    else passValue(this.#takeReceiver(), value);
  }

  /** This method and the next are separate, because closures make a function allocate at every call. */
  #keep(value: T): void {
    this.#deliver = (receiver) => passValue(receiver, value);
  }

  #adopt(promise: Promise<T>): void {
    promise.then(
      (result) => this.#fulfil(result),
      (error: unknown) => this.reject(error),
    );
  }

  /**
   * Returns the receiver and clears the reference to it. Otherwise, if this object is in the old
   * generation of the heap, the garbage collector would promote the receiver, too.
   */
  #takeReceiver(): Receiver<T> {
    const receiver = this.#receiver as Receiver<T>;
    this.#receiver = undefined;
    return receiver;
  }

  /**
   * Passes the outcome to `receiver`, immediately if the outcome is known. Otherwise the receiver
   * is called from {@link resolve} or {@link reject}, or when the promise given to {@link resolve}
   * settles. There can be only one receiver. An error thrown by the receiver becomes an unhandled
   * rejection, as in a function passed to `then`.
   */
  passTo(receiver: Receiver<T>): void {
    if (this.#receiver !== undefined) throw new Error('the result has a receiver already');
    if (this.#deliver === undefined) this.#receiver = receiver;
    else this.#deliver(receiver);
  }

  /** Returns a promise of the result. The promise becomes the only receiver. */
  promise(): Promise<T> {
    return new Promise((resolve, reject) => this.passTo({ resolve, reject }));
  }

  // biome-ignore lint/suspicious/noThenProperty: this makes `await` possible.
  then<Result = T, Failure = never>(
    onResolved?: ((value: T) => Result | PromiseLike<Result>) | null,
    onRejected?: ((error: unknown) => Failure | PromiseLike<Failure>) | null,
  ): Promise<Result | Failure> {
    return this.promise().then(onResolved, onRejected);
  }
}

function passValue<T>(receiver: Receiver<T>, value: T): void {
  try {
    receiver.resolve(value);
  } catch (error) {
    void Promise.reject(error);
  }
}

function passError<T>(receiver: Receiver<T>, reason: unknown): void {
  try {
    receiver.reject(reason);
  } catch (error) {
    void Promise.reject(error);
  }
}

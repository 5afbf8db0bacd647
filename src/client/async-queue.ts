/** Callbacks by which a queue controls its producer. */
export interface QueueHooks {
  /** Called when the number of queued items has reached the bound. */
  readonly onFull?: () => void;
  /** Called once after each `onFull`, when the queue becomes empty or ends. */
  readonly onDrained?: () => void;
  /** Called when the consumer stops iterating before the end. */
  readonly onAbandoned?: () => void;
}

/**
 * Passes items from a producer that cannot wait to one consumer that iterates over them. The bound
 * is soft: items that were already on their way when `onFull` was called are still accepted.
 */
export class AsyncQueue<Item> implements AsyncIterableIterator<Item> {
  readonly #bound: number;
  readonly #hooks: QueueHooks;
  #items: Item[] = [];
  #taken = 0;
  #full = false;
  #ended = false;
  #failure: unknown;
  #waiting:
    | { resolve: (result: IteratorResult<Item>) => void; reject: (error: unknown) => void }
    | undefined;

  constructor(bound: number, hooks: QueueHooks = {}) {
    this.#bound = bound;
    this.#hooks = hooks;
  }

  /** Number of queued items. */
  get size(): number {
    return this.#items.length - this.#taken;
  }

  /** Adds an item, or drops it if the queue has ended. */
  push(item: Item): void {
    if (this.#ended) return;
    if (this.#waiting !== undefined) {
      const { resolve } = this.#waiting;
      this.#waiting = undefined;
      resolve({ done: false, value: item });
      return;
    }
    this.#items.push(item);
    if (!this.#full && this.size >= this.#bound) {
      this.#full = true;
      this.#hooks.onFull?.();
    }
  }

  /** Ends the queue. The consumer still gets the queued items, then the error if there is one. */
  end(error?: unknown): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#failure = error;
    // No more items will come, so the producer can resume.
    this.#noLongerFull();
    if (this.#waiting !== undefined) {
      const { resolve, reject } = this.#waiting;
      this.#waiting = undefined;
      if (error === undefined) {
        resolve({ done: true, value: undefined });
      } else {
        this.#failure = undefined;
        reject(error);
      }
    }
  }

  next(): Promise<IteratorResult<Item>> {
    if (this.#taken < this.#items.length) {
      return Promise.resolve({ done: false, value: this.#take() });
    }
    if (this.#ended) {
      const error = this.#failure;
      this.#failure = undefined;
      return error === undefined
        ? Promise.resolve({ done: true, value: undefined })
        : Promise.reject(error);
    }
    if (this.#waiting !== undefined) return Promise.reject(new Error('one consumer at a time'));
    return new Promise((resolve, reject) => {
      this.#waiting = { resolve, reject };
    });
  }

  return(): Promise<IteratorResult<Item>> {
    if (!this.#ended) {
      this.end();
      this.#hooks.onAbandoned?.();
    }
    this.#items = [];
    this.#taken = 0;
    return Promise.resolve({ done: true, value: undefined });
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Item> {
    return this;
  }

  #take(): Item {
    const item = this.#items[this.#taken] as Item;
    this.#taken++;
    if (this.#taken === this.#items.length) {
      this.#items = [];
      this.#taken = 0;
      this.#noLongerFull();
    }
    return item;
  }

  #noLongerFull(): void {
    if (this.#full) {
      this.#full = false;
      this.#hooks.onDrained?.();
    }
  }
}

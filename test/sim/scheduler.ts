interface PendingEvent {
  due: number;
  /** Events that are due at the same time run in the order in which they were scheduled. */
  order: number;
  readonly owner: Owner;
  readonly callback: () => void;
  cancelled: boolean;
}

/** The process that an event belongs to. */
export interface Owner {
  /** Events of an owner that is dead are dropped. */
  readonly isDead: boolean;
  /**
   * The virtual time, in ms, until which the owner is paused. Events that are due earlier are
   * postponed until then.
   */
  readonly pausedUntil: number;
}

/** The owner of events that belong to no process. */
export const NO_PROCESS: Owner = { isDead: false, pausedUntil: 0 };

export interface Cancellable {
  cancel(): void;
}

/**
 * The event queue of a simulation, with a virtual clock. Between two events all promises settle, as
 * between two callbacks of the event loop of Node.js. A run therefore depends only on what was
 * scheduled.
 */
export class Scheduler {
  readonly #heap: PendingEvent[] = [];
  /** Each ends its wait and returns true if its condition holds. */
  readonly #waits = new Set<() => boolean>();
  #now = 0;
  #order = 0;
  #steps = 0;
  #failure: { readonly error: unknown } | undefined;
  /**
   * Called with the owner of each event, after the event has run and the resulting promises have
   * settled.
   */
  afterStep: (owner: Owner) => void = () => {};

  /** Virtual milliseconds since the start. */
  get now(): number {
    return this.#now;
  }

  /** Number of events so far. */
  get steps(): number {
    return this.#steps;
  }

  schedule(delayMillis: number, owner: Owner, callback: () => void): Cancellable {
    const event: PendingEvent = {
      due: this.#now + Math.max(0, delayMillis),
      order: this.#order++,
      owner,
      callback,
      cancelled: false,
    };
    this.#push(event);
    return {
      cancel: () => {
        event.cancelled = true;
      },
    };
  }

  /** Resolves after the given time. */
  sleep(delayMillis: number, owner: Owner = NO_PROCESS): Promise<void> {
    return new Promise((resolve) => {
      this.schedule(delayMillis, owner, resolve);
    });
  }

  /** Resolves to true right after the event that makes a condition hold, or else to false. */
  when(holds: () => boolean, limitMillis: number): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (result: boolean): true => {
        timer.cancel();
        this.#waits.delete(look);
        resolve(result);
        return true;
      };
      const look = (): boolean => holds() && end(true);
      const timer = this.schedule(limitMillis, NO_PROCESS, () => end(false));
      this.#waits.add(look);
    });
  }

  #endsWait(): boolean {
    for (const look of this.#waits) if (look()) return true;
    return false;
  }

  /** Ends the run with an error. */
  fail(error: unknown): void {
    this.#failure ??= { error };
  }

  /**
   * Runs events until the promise is settled, and returns its result.
   * @throws if the promise rejects, an event or {@link afterStep} throws, {@link fail} is called,
   *   or no events are left
   */
  async run<Result>(work: Promise<Result>): Promise<Result> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
    };
    work.then(settle, settle);
    await this.#loop(() => isSettled);
    return work;
  }

  #loop(isDone: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      let last: Owner | undefined;
      const step = (): void => {
        try {
          if (last !== undefined) this.afterStep(last);
          if (this.#failure !== undefined) throw this.#failure.error;
          if (isDone()) {
            resolve();
            return;
          }
          last = this.#endsWait() ? undefined : this.#fireNext();
        } catch (error) {
          reject(error);
          return;
        }
        // process.nextTick callbacks run after all microtasks, including those that microtasks add.
        queueMicrotask(next);
      };
      const next = (): void => process.nextTick(step);
      next();
    });
  }

  #fireNext(): Owner {
    for (let event = this.#pop(); event !== undefined; event = this.#pop()) {
      const { owner } = event;
      if (event.cancelled || owner.isDead) continue;
      if (owner.pausedUntil > event.due) {
        event.due = owner.pausedUntil;
        event.order = this.#order++;
        this.#push(event);
        continue;
      }
      this.#now = Math.max(this.#now, event.due);
      this.#steps++;
      event.callback();
      return owner;
    }
    throw new Error('no events are left');
  }

  #push(event: PendingEvent): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(event);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent] as PendingEvent;
      if (isBefore(above, event)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = event;
  }

  #pop(): PendingEvent | undefined {
    const heap = this.#heap;
    const top = heap[0];
    const last = heap.pop();
    if (last !== undefined && heap.length > 0) this.#sink(last);
    return top;
  }

  #sink(event: PendingEvent): void {
    const heap = this.#heap;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      const right = child + 1;
      if (right < heap.length && isBefore(heap[right] as PendingEvent, heap[child] as PendingEvent))
        child = right;
      const below = heap[child] as PendingEvent;
      if (isBefore(event, below)) break;
      heap[at] = below;
      at = child;
    }
    heap[at] = event;
  }
}

function isBefore(a: PendingEvent, b: PendingEvent): boolean {
  return a.due < b.due || (a.due === b.due && a.order < b.order);
}

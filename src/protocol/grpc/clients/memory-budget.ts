import type { Clock } from '../../../base/platform/time/clock.js';

/** Work that waits until its client may have more memory. */
export interface MemoryWaiter {
  /** Whether the memory is available now. */
  hasRoom(): boolean;
  /** Called once, in a later turn of the event loop than the one that freed the memory. */
  resume(): void;
}

/**
 * The memory that all clients of a server use together. `ClientAccount` divides it among them, and
 * `Clients` takes it back from those that do not read.
 */
export class MemoryBudget<Owner> {
  readonly capacity: number;
  /** `onAlarm` is called whenever the use grows above this many bytes. */
  alarmBytes = Number.POSITIVE_INFINITY;
  readonly #clock: Pick<Clock, 'defer'>;
  readonly #onAlarm: () => void;
  readonly #waiters = new Map<MemoryWaiter, Owner>();
  #usedBytes = 0;
  #isWaking = false;

  /** @param onAlarm also called when work begins to wait */
  constructor(clock: Pick<Clock, 'defer'>, capacity: number, onAlarm: () => void) {
    this.#clock = clock;
    this.capacity = capacity;
    this.#onAlarm = onAlarm;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Negative if the budget is exceeded. */
  get freeBytes(): number {
    return this.capacity - this.#usedBytes;
  }

  /** The work that waits for memory, with its owners, the oldest first. */
  get waiters(): ReadonlyMap<MemoryWaiter, Owner> {
    return this.#waiters;
  }

  /** Counts memory as used, or as free again if `bytes` is negative. */
  add(bytes: number): void {
    this.#usedBytes += bytes;
    if (bytes > 0) {
      if (this.#usedBytes > this.alarmBytes) this.#onAlarm();
    } else if (this.#waiters.size > 0 && !this.#isWaking) {
      this.#isWaking = true;
      this.#clock.defer(() => this.#wake());
    }
  }

  wait(waiter: MemoryWaiter, owner: Owner): void {
    this.#waiters.set(waiter, owner);
    this.#onAlarm();
  }

  stopWaiting(waiter: MemoryWaiter): void {
    this.#waiters.delete(waiter);
  }

  #wake(): void {
    this.#isWaking = false;
    for (const waiter of [...this.#waiters.keys()]) {
      if (waiter.hasRoom() && this.#waiters.delete(waiter)) waiter.resume();
    }
  }
}

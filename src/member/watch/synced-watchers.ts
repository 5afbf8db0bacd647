import type { Clock } from '../../base/platform/time/clock.js';
import type { MvccChange } from '../../storage/mvcc/types.js';
import { type DeliveryContext, deliverChange } from './change-delivery.js';
import { type Steps, TurnBudget, URGENT } from './turn-budget.js';
import type { Watcher } from './watcher.js';
import { WatcherGroup } from './watcher-group.js';

/** Work allowed per turn of the event loop, in units of {@link TurnBudget}. */
const TURN_UNITS = 1024;
/**
 * Maximum number of events that wait for delivery. If the limit is exceeded, all watchers catch up
 * from the store instead.
 */
const MAX_WAITING_EVENTS = 1_000_000;

export interface SyncedWatchersOptions
  extends Pick<DeliveryContext, 'history' | 'wantsPreviousValues' | 'send'> {
  readonly clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  /** Called with a watcher that was removed, and must read its next events from the store. */
  readonly onBehind: (watcher: Watcher) => void;
}

interface WaitingChange {
  readonly change: MvccChange;
  next: WaitingChange | undefined;
}

/** Watchers that get each change as it happens, and the changes that they still lack. */
export class SyncedWatchers {
  readonly #options: SyncedWatchersOptions;
  readonly #watchers = new WatcherGroup();
  readonly #delivery: DeliveryContext;
  /** The change that is being delivered. Later changes wait in a list. */
  #current: WaitingChange | undefined;
  #last: WaitingChange | undefined;
  #waitingEvents = 0;
  #steps: Steps | undefined;
  #isScheduled = false;

  constructor(options: SyncedWatchersOptions) {
    const { history, clock, wantsPreviousValues, send } = options;
    const budget = new TurnBudget(clock, TURN_UNITS);
    // All watchers wait for a large change.
    budget.priority = URGENT;
    this.#options = options;
    this.#delivery = { history, watchers: this.#watchers, wantsPreviousValues, budget, send };
  }

  /** Whether all changes have been delivered. */
  get isCurrent(): boolean {
    return this.#current === undefined;
  }

  add(watcher: Watcher): void {
    this.#watchers.add(watcher);
  }

  remove(watcher: Watcher): void {
    this.#watchers.remove(watcher);
  }

  notify(change: MvccChange): void {
    if (this.#watchers.isEmpty && this.#current === undefined) return;
    const waiting: WaitingChange = { change, next: undefined };
    if (this.#current === undefined || this.#last === undefined) {
      this.#current = waiting;
      this.#last = waiting;
      if (!this.#isScheduled) this.#deliver();
      return;
    }
    this.#last.next = waiting;
    this.#last = waiting;
    this.#waitingEvents += change.events.length;
    if (this.#waitingEvents > MAX_WAITING_EVENTS) this.resync();
  }

  /** Makes all watchers catch up from the store. */
  resync(): void {
    const undelivered = this.#current?.change.revision ?? 0;
    this.forgetChanges();
    const all: Watcher[] = [];
    this.#watchers.forEachWatcher((watcher) => all.push(watcher));
    for (const watcher of all) {
      watcher.minimumRevision = Math.max(watcher.minimumRevision, undelivered);
      this.#watchers.remove(watcher);
      this.#options.onBehind(watcher);
    }
  }

  forgetChanges(): void {
    this.#current = undefined;
    this.#last = undefined;
    this.#waitingEvents = 0;
    this.#steps = undefined;
  }

  /** Delivers changes until none is left or the turn is over. */
  #deliver(): void {
    while (this.#current !== undefined) {
      this.#steps ??= deliverChange(this.#delivery, this.#current.change);
      if (this.#steps.next().done !== true) {
        this.#isScheduled = true;
        this.#options.clock.defer(() => {
          this.#isScheduled = false;
          this.#deliver();
        });
        return;
      }
      this.#steps = undefined;
      this.#current = this.#current.next;
      this.#waitingEvents -= this.#current?.change.events.length ?? 0;
    }
  }
}

import { type Counter, type Gauge, silentCounter, silentGauge } from '../../base/metrics.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { MvccChange, MvccHistory } from '../../storage/mvcc/types.js';
import { CatchUp } from './catch-up.js';
import { type DeliveryContext, deliverChange } from './change-delivery.js';
import type { EventList } from './event-encoding.js';
import { type Steps, TurnBudget, URGENT } from './turn-budget.js';
import { UNLIMITED_CLIENT, type WatchClient } from './watch-memory.js';
import { type StreamRegistry, WatchStream } from './watch-stream.js';
import type { Watcher, WatcherStream } from './watcher.js';
import { WatcherGroup } from './watcher-group.js';
import type { WatcherOptions } from './watcher-options.js';

/** Maximum number of revisions in one catch-up response. */
const CATCH_UP_REVISIONS = 1000;
/** Work allowed per turn of the event loop, in units of {@link TurnBudget}. */
const TURN_UNITS = 1024;
/**
 * Maximum number of events that wait for delivery. If the limit is exceeded, all watchers catch up
 * from the store instead.
 */
const MAX_WAITING_EVENTS = 1_000_000;
/** Number of watchers to remove per turn of the event loop after a stream is closed. */
const REMOVED_PER_TURN = 1000;

export interface WatchMetrics {
  readonly streams: Gauge;
  readonly watchers: Gauge;
  readonly slowWatchers: Gauge;
  readonly events: Counter;
  /** Number of events queued in all streams. */
  readonly pendingEvents: Gauge;
}

const silentWatchMetrics: WatchMetrics = {
  streams: silentGauge,
  watchers: silentGauge,
  slowWatchers: silentGauge,
  events: silentCounter,
  pendingEvents: silentGauge,
};

export interface WatchHubOptions {
  readonly history: MvccHistory;
  readonly clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  /** Maximum number of revisions in one catch-up response. Default: {@link CATCH_UP_REVISIONS}. */
  readonly catchUpRevisions?: number;
  readonly metrics?: WatchMetrics | undefined;
}

interface WaitingChange {
  readonly change: MvccChange;
  next: WaitingChange | undefined;
}

/**
 * All watchers of a member. Synced watchers get a change in the same turn of the event loop as the
 * write, unless there are so many events or watchers that delivery takes several turns. Unsynced
 * watchers read older events from the store until they are synced. A watcher becomes unsynced if
 * the queue of its stream is full. Each watcher gets its events once and in order. A revision is
 * split only for clients that accept fragments.
 */
export class WatchHub implements StreamRegistry {
  readonly #history: MvccHistory;
  readonly #clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  readonly #metrics: WatchMetrics;
  readonly #synced = new WatcherGroup();
  readonly #catchUp: CatchUp;
  readonly #delivery: DeliveryContext;
  /** The change that is being delivered to the synced watchers. Later changes wait in a list. */
  #current: WaitingChange | undefined;
  #last: WaitingChange | undefined;
  #waitingEvents = 0;
  #steps: Steps | undefined;
  #isScheduled = false;

  constructor(options: WatchHubOptions) {
    const { history, clock, metrics = silentWatchMetrics } = options;
    this.#history = history;
    this.#clock = clock;
    this.#metrics = metrics;
    this.#catchUp = new CatchUp({
      history,
      clock,
      maximumRevisions: options.catchUpRevisions ?? CATCH_UP_REVISIONS,
      slowWatchers: metrics.slowWatchers,
      events: metrics.events,
      onCaughtUp: (watcher) => {
        watcher.state = 'synced';
        this.#synced.add(watcher);
      },
    });
    this.#delivery = {
      history,
      watchers: this.#synced,
      budget: new TurnBudget(clock, TURN_UNITS),
      send: (watcher, revision, events) => this.#send(watcher, revision, events),
    };
    // All synced watchers wait for a large change.
    this.#delivery.budget.priority = URGENT;
  }

  get currentRevision(): number {
    return this.#history.currentRevision;
  }

  /** @param onReady called when the stream's queue becomes non-empty */
  newStream(onReady: () => void, client: WatchClient = UNLIMITED_CLIENT): WatchStream {
    this.#metrics.streams.inc();
    return new WatchStream(this, onReady, client);
  }

  register(stream: WatcherStream, id: bigint, options: WatcherOptions): Watcher {
    const { currentRevision } = this.#history;
    const start = options.startRevision;
    const synced = start === 0 || start > currentRevision;
    const watcher: Watcher = {
      id,
      fastId: BigInt.asIntN(53, id) === id ? Number(id) : id,
      stream,
      options,
      minimumRevision: synced ? Math.max(start, currentRevision + 1) : start,
      state: 'synced',
      sentSinceTick: false,
      queued: 0,
    };
    if (synced) this.#synced.add(watcher);
    else this.#catchUp.add(watcher);
    this.#metrics.watchers.inc();
    return watcher;
  }

  unregister(watcher: Watcher): void {
    if (watcher.state === 'synced') this.#synced.remove(watcher);
    if (watcher.state === 'unsynced') this.#catchUp.remove(watcher);
    watcher.state = 'gone';
    this.#metrics.watchers.dec();
  }

  unregisterAll(watchers: Iterator<Watcher>): void {
    for (let removed = 0; removed < REMOVED_PER_TURN; removed++) {
      const next = watchers.next();
      if (next.done === true) return;
      this.unregister(next.value);
    }
    this.#clock.defer(() => this.unregisterAll(watchers));
  }

  addPending(events: number): void {
    this.#metrics.pendingEvents.inc(events);
  }

  removeStream(): void {
    this.#metrics.streams.dec();
  }

  isCaughtUp(watcher: Watcher): boolean {
    return (
      watcher.state === 'synced' &&
      this.#current === undefined &&
      this.#history.currentRevision >= watcher.options.startRevision
    );
  }

  /**
   * Delivers a change to the synced watchers. Call it at the end of the write, in the same turn.
   */
  notify(change: MvccChange): void {
    if (this.#synced.isEmpty && this.#current === undefined) return;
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
    if (this.#waitingEvents > MAX_WAITING_EVENTS) this.resyncAll();
  }

  /** Makes all watchers catch up from the store, for example after the store was replaced. */
  resyncAll(): void {
    const undelivered = this.#current?.change.revision ?? 0;
    this.#forgetChanges();
    const all: Watcher[] = [];
    this.#synced.forEachWatcher((watcher) => all.push(watcher));
    for (const watcher of all) {
      watcher.minimumRevision = Math.max(watcher.minimumRevision, undelivered);
      this.#fallBehind(watcher);
    }
    // A pass may have failed on the old store.
    this.#catchUp.schedule();
  }

  /** Cancels all watchers as if they had missed compacted events. Used for testing clients. */
  cancelAsCompacted(): void {
    this.resyncAll();
    this.#catchUp.cancelAll();
  }

  scheduleCatchUp(): void {
    this.#catchUp.schedule();
  }

  close(): void {
    this.#catchUp.close();
    this.#forgetChanges();
  }

  #forgetChanges(): void {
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
        this.#clock.defer(() => {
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

  #send(watcher: Watcher, revision: number, events: EventList): void {
    if (events.length > 0) {
      if (!watcher.stream.admits(watcher, events)) {
        watcher.minimumRevision = revision;
        this.#fallBehind(watcher);
        return;
      }
      watcher.stream.pushEvents(watcher, revision, events);
      this.#metrics.events.inc(events.length);
    }
    watcher.minimumRevision = revision + 1;
  }

  #fallBehind(watcher: Watcher): void {
    this.#synced.remove(watcher);
    this.#catchUp.add(watcher);
  }
}

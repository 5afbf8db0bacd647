import { type Counter, type Gauge, silentCounter, silentGauge } from '../../base/metrics.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { MvccChange, MvccHistory } from '../../storage/mvcc/types.js';
import { CatchUp } from './catch-up.js';
import type { EventList } from './event-encoding.js';
import { SyncedWatchers } from './synced-watchers.js';
import { UNLIMITED_CLIENT, type WatchClient } from './watch-memory.js';
import { type StreamRegistry, WatchStream } from './watch-stream.js';
import type { Watcher, WatcherStream } from './watcher.js';
import type { WatcherOptions } from './watcher-options.js';

/** Maximum number of revisions in one catch-up response. */
const CATCH_UP_REVISIONS = 1000;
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
  /**
   * The synced watchers with and without previous values. Reading the previous values of a large
   * change takes much longer than the rest of its delivery, and only those who asked wait for it.
   */
  readonly #withPrevious: SyncedWatchers;
  readonly #plain: SyncedWatchers;
  readonly #catchUp: CatchUp;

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
        this.#syncedFor(watcher).add(watcher);
      },
    });
    const newSynced = (wantsPreviousValues: boolean): SyncedWatchers =>
      new SyncedWatchers({
        history,
        clock,
        wantsPreviousValues,
        send: (watcher, revision, events) => this.#send(watcher, revision, events),
        onBehind: (watcher) => this.#catchUp.add(watcher),
      });
    this.#withPrevious = newSynced(true);
    this.#plain = newSynced(false);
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
    if (synced) this.#syncedFor(watcher).add(watcher);
    else this.#catchUp.add(watcher);
    this.#metrics.watchers.inc();
    return watcher;
  }

  unregister(watcher: Watcher): void {
    if (watcher.state === 'synced') this.#syncedFor(watcher).remove(watcher);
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
      this.#syncedFor(watcher).isCurrent &&
      this.#history.currentRevision >= watcher.options.startRevision
    );
  }

  /**
   * Delivers a change to the synced watchers. Call it at the end of the write, in the same turn.
   */
  notify(change: MvccChange): void {
    this.#plain.notify(change);
    this.#withPrevious.notify(change);
  }

  /** Makes all watchers catch up from the store, for example after the store was replaced. */
  resyncAll(): void {
    this.#plain.resync();
    this.#withPrevious.resync();
    // A pass may have failed on the old store.
    this.#catchUp.schedule();
  }

  /**
   * Lets the present watchers fall behind, as those of a slow client do. Used for testing clients.
   * @returns a function after which they catch up, or find that their revision is compacted
   */
  suspend(): () => void {
    this.resyncAll();
    return this.#catchUp.suspend();
  }

  scheduleCatchUp(): void {
    this.#catchUp.schedule();
  }

  close(): void {
    this.#catchUp.close();
    this.#plain.forgetChanges();
    this.#withPrevious.forgetChanges();
  }

  #syncedFor({ options }: Watcher): SyncedWatchers {
    return options.wantsPreviousValues ? this.#withPrevious : this.#plain;
  }

  #send(watcher: Watcher, revision: number, events: EventList): void {
    if (events.length > 0) {
      if (!watcher.stream.admits(watcher, events)) {
        watcher.minimumRevision = revision;
        this.#syncedFor(watcher).remove(watcher);
        this.#catchUp.add(watcher);
        return;
      }
      watcher.stream.pushEvents(watcher, revision, events);
      this.#metrics.events.inc(events.length);
    }
    watcher.minimumRevision = revision + 1;
  }
}

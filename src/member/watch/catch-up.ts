import { type Counter, type Gauge, silentCounter, silentGauge } from '../../base/metrics.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { MvccHistory, Revision } from '../../storage/mvcc/types.js';
import { CatchUpAudience, type Cohort } from './catch-up-audience.js';
import { EncodableEvent, EventList } from './event-encoding.js';
import { type Steps, TurnBudget } from './turn-budget.js';
import type { Watcher } from './watcher.js';

/** Maximum number of watchers that one pass serves. */
const PASS_WATCHERS = 8192;
/**
 * Maximum number of revisions that one pass reads. Watchers that need later revisions wait for
 * another pass. With this limit, a watcher that is only slightly behind does not have to wait for a
 * scan of the whole history.
 */
const PASS_REVISIONS = 4096;
/** Limits for a single read from the store. */
const PAGE = { events: 512, bytes: 2 * 1024 * 1024 };
/**
 * Costs of reading from the store, per event and per kilobyte, in units of {@link TurnBudget}.
 */
const READ_UNITS = 3;
const KILOBYTE_UNITS = 1;
/** Units of work allowed per turn of the event loop. */
const TURN_UNITS = 4096;

export interface CatchUpOptions {
  readonly history: MvccHistory;
  readonly clock: Pick<Clock, 'defer'>;
  /** Maximum number of revisions in one response. */
  readonly maximumRevisions: number;
  /** Number of watchers that are behind. */
  readonly slowWatchers?: Gauge;
  readonly events?: Counter;
  /** Called when a watcher has been sent all events. */
  readonly onCaughtUp: (watcher: Watcher) => void;
}

/**
 * Sends older events from the store to watchers that are behind. One pass reads the events once for
 * many watchers, in several turns of the event loop.
 */
export class CatchUp {
  readonly #options: CatchUpOptions;
  readonly #slowWatchers: Gauge;
  readonly #events: Counter;
  readonly #budget: TurnBudget;
  readonly #watchers = new Set<Watcher>();
  #pass: Steps | undefined;
  #isScheduled = false;
  #isClosed = false;

  constructor(options: CatchUpOptions) {
    this.#options = options;
    this.#slowWatchers = options.slowWatchers ?? silentGauge;
    this.#events = options.events ?? silentCounter;
    this.#budget = new TurnBudget(options.clock, TURN_UNITS);
  }

  add(watcher: Watcher): void {
    watcher.state = 'unsynced';
    this.#watchers.add(watcher);
    this.#slowWatchers.set(this.#watchers.size);
    if (watcher.stream.canCatchUp) this.schedule();
  }

  remove(watcher: Watcher): void {
    this.#watchers.delete(watcher);
    this.#slowWatchers.set(this.#watchers.size);
  }

  /** Schedules the next step, if any watcher is behind. */
  schedule(): void {
    if (this.#isScheduled || this.#watchers.size === 0 || this.#isClosed) return;
    this.#isScheduled = true;
    this.#options.clock.defer(() => {
      this.#isScheduled = false;
      if (!this.#isClosed) this.#run();
    });
  }

  /** Cancels all watchers as if they needed compacted revisions. */
  cancelAll(): void {
    for (const watcher of [...this.#watchers]) this.#cancel(watcher);
  }

  close(): void {
    this.#isClosed = true;
  }

  #cancel(watcher: Watcher): void {
    this.remove(watcher);
    watcher.state = 'cancelled';
    watcher.stream.pushCompacted(watcher, this.#options.history.compactRevision);
  }

  #run(): void {
    this.#pass ??= this.#newPass();
    if (this.#pass.next().done !== true) {
      this.schedule();
      return;
    }
    this.#pass = undefined;
    for (const watcher of this.#watchers) {
      if (!watcher.stream.canCatchUp) continue;
      this.schedule();
      return;
    }
  }

  *#newPass(): Steps {
    const audience = this.#chooseAudience();
    const [first] = audience.cohorts;
    if (first === undefined) return;
    const scannedTo = yield* this.#scan(audience);
    if (scannedTo === undefined) return;
    for (const cohort of audience.cohorts) yield* this.#deliver(cohort, scannedTo);
  }

  /** Chooses the watchers of a pass. Cancels those that need compacted revisions. */
  #chooseAudience(): CatchUpAudience {
    const { compactRevision } = this.#options.history;
    const audience = new CatchUpAudience(this.#options.maximumRevisions);
    let from: number | undefined;
    let chosen = 0;
    for (const watcher of [...this.#watchers]) {
      const { minimumRevision, stream } = watcher;
      if (minimumRevision < compactRevision) {
        this.#cancel(watcher);
        continue;
      }
      if (chosen >= PASS_WATCHERS || !stream.canCatchUp) continue;
      from ??= minimumRevision;
      if (minimumRevision < from || minimumRevision >= from + PASS_REVISIONS) continue;
      // Move the watcher to the end, so that each pass serves the longest-waiting watchers.
      this.#watchers.delete(watcher);
      this.#watchers.add(watcher);
      audience.add(watcher);
      chosen++;
    }
    return audience;
  }

  /**
   * Reads the events for all watchers of the pass. Returns the last revision that was read, or
   * undefined if the next revisions were compacted meanwhile.
   */
  *#scan(audience: CatchUpAudience): Steps<number | undefined> {
    const { history } = this.#options;
    const from = audience.cohorts[0]?.minimumRevision ?? 0;
    let position: Revision = { main: from, sub: 0 };
    let revision = 0;
    while (position.main <= history.currentRevision) {
      if (position.main < history.compactRevision) return undefined;
      const page = history.eventsFrom(position, PAGE);
      position = page.next;
      const units = READ_UNITS * page.events.length + KILOBYTE_UNITS * (page.bytes / 1024);
      if (this.#budget.spend(units)) yield;
      for (const event of page.events) {
        if (event.modRevision !== revision) {
          revision = event.modRevision;
          if (audience.isFull || revision >= from + PASS_REVISIONS) return revision - 1;
        }
        const looked = audience.collect(new EncodableEvent(event, history));
        if (this.#budget.spend(looked)) yield;
      }
    }
    return position.main - 1;
  }

  *#deliver(cohort: Cohort, scannedTo: number): Steps {
    const { history, onCaughtUp } = this.#options;
    const events = new EventList(cohort.events);
    const isWhole = cohort.watchers.some(({ options }) => !options.wantsFragments);
    if (isWhole) yield* events.prepare(this.#budget);
    const next = Math.max(cohort.minimumRevision, cohort.fullAt ?? scannedTo + 1);
    for (const watcher of cohort.watchers) {
      // Since the pass began, the watcher may have been cancelled, or other watchers may have
      // filled the queue of its stream.
      if (!this.#watchers.has(watcher)) continue;
      if (events.length > 0) {
        if (!watcher.stream.hasRoomFor(watcher)) continue;
        watcher.stream.pushEvents(watcher, history.currentRevision, events);
        this.#events.inc(events.length);
      }
      watcher.minimumRevision = next;
      if (next > history.currentRevision) {
        this.remove(watcher);
        onCaughtUp(watcher);
      }
      if (this.#budget.spend(1)) yield;
    }
  }
}

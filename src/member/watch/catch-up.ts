import type { KeyText } from '../../base/bytes.js';
import { type Counter, type Gauge, silentCounter, silentGauge } from '../../base/metrics.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { MvccHistory } from '../../storage/mvcc/types.js';
import type { Cohort } from './catch-up-audience.js';
import { LOOK_UNITS, PAGE, type PassOptions, scanPass, unitsOf } from './catch-up-pass.js';
import type { WatchedKeys } from './range-index.js';
import { type Steps, TurnBudget, USUAL } from './turn-budget.js';
import type { WatchClient } from './watch-memory.js';
import type { Watcher } from './watcher.js';

/** A watcher is nearly current if a read with these limits reaches the current revision. */
const NEAR_PAGE = { events: 1000, bytes: 2 * 1024 * 1024 };
/** A watcher is also nearly current if it lacks at most this many revisions, however large. */
const NEAR_REVISIONS = 100;
/** A watcher is narrow if its range has at most this many keys and missed changes together. */
const NARROW_ITEMS = 16_384;
/** Narrow watchers are served range by range. More than this many are better served by one pass. */
const NARROW_WATCHERS = 16;
/** Cost of one step of the search for a narrow watcher's changes, in units of work. */
const SEARCH_STEP_UNITS = 256;
/**
 * Watchers that are far behind fill the queue of their stream only up to this many bytes, because
 * the events of the stream's other watchers have to wait behind them.
 */
const FAR_QUEUE_BYTES = 8 * 1024 * 1024;
/** Units of work that each lane may do per turn of the event loop. */
const TURN_UNITS = 4096;

export interface CatchUpOptions {
  readonly history: MvccHistory;
  readonly clock: Pick<Clock, 'defer' | 'monotonicMillis'>;
  /** Maximum number of revisions in one response. */
  readonly maximumRevisions: number;
  /** Number of watchers that are behind. */
  readonly slowWatchers?: Gauge;
  readonly events?: Counter;
  /** Called when a watcher has been sent all events. */
  readonly onCaughtUp: (watcher: Watcher) => void;
}

/** Watchers that are served by one pass after another. */
interface Lane {
  /** Those that have waited longest come first. */
  readonly watchers: Set<Watcher>;
  readonly budget: TurnBudget;
  /** Whether a watcher may have become ready since the lane last looked. */
  isDue: boolean;
  /** Number of passes so far. */
  passes: number;
  work: Steps | undefined;
}

/**
 * Sends older events from the store to watchers that are behind. One pass reads a short stretch of
 * the history for many watchers, and delivers it before the next stretch is read.
 *
 * The lanes work side by side in every turn of the event loop, so a watcher that is nearly current
 * never waits for one that is far behind. Each watcher starts in the near lane. If one read does not
 * bring it up to date, it moves to the narrow lane, which finds its changes in the key index. If
 * there are too many, it moves to the far lane, or for one pass to a lane of large revisions.
 * There are two of those, because previous values take much longer to read.
 */
export class CatchUp {
  readonly #options: CatchUpOptions;
  readonly #slowWatchers: Gauge;
  readonly #events: Counter;
  readonly #near: Lane;
  readonly #narrow: Lane;
  readonly #large: Lane;
  readonly #largeWithPrevious: Lane;
  readonly #far: Lane;
  readonly #lanes: readonly Lane[];
  /** For each client, the last pass of the far lane that started at one of its watchers. */
  readonly #lastLed = new WeakMap<WatchClient, number>();
  /** The watchers that have turned out not to be narrow. */
  readonly #wide = new WeakSet<Watcher>();
  #isScheduled = false;
  #isClosed = false;

  constructor(options: CatchUpOptions) {
    this.#options = options;
    this.#slowWatchers = options.slowWatchers ?? silentGauge;
    this.#events = options.events ?? silentCounter;
    const newLane = (): Lane => ({
      watchers: new Set(),
      budget: new TurnBudget(options.clock, TURN_UNITS),
      isDue: false,
      passes: 0,
      work: undefined,
    });
    this.#near = newLane();
    this.#narrow = newLane();
    this.#large = newLane();
    this.#largeWithPrevious = newLane();
    this.#far = newLane();
    this.#lanes = [this.#near, this.#narrow, this.#large, this.#largeWithPrevious, this.#far];
  }

  add(watcher: Watcher): void {
    watcher.state = 'unsynced';
    this.#near.watchers.add(watcher);
    this.#count();
    if (watcher.stream.canCatchUp) this.#wake(this.#near);
  }

  remove(watcher: Watcher): void {
    for (const lane of this.#lanes) lane.watchers.delete(watcher);
    this.#count();
  }

  /** Called when the queue of a stream has room again. */
  schedule(): void {
    for (const lane of this.#lanes) this.#wake(lane);
  }

  /** Sends nothing to the present watchers until the returned function is called. */
  suspend(): () => void {
    const watchers = this.#lanes.flatMap((lane) => [...lane.watchers]);
    for (const watcher of watchers) this.remove(watcher);
    return () => {
      for (const watcher of watchers) if (watcher.state === 'unsynced') this.add(watcher);
    };
  }

  close(): void {
    this.#isClosed = true;
  }

  #count(): void {
    this.#slowWatchers.set(this.#lanes.reduce((sum, lane) => sum + lane.watchers.size, 0));
  }

  #cancel(watcher: Watcher): void {
    this.remove(watcher);
    watcher.state = 'cancelled';
    watcher.stream.pushCompacted(watcher, this.#options.history.compactRevision);
  }

  #wake(lane: Lane): void {
    if (lane.watchers.size === 0) return;
    lane.isDue = true;
    this.#scheduleTurn();
  }

  #scheduleTurn(): void {
    if (this.#isScheduled || this.#isClosed) return;
    this.#isScheduled = true;
    this.#options.clock.defer(() => {
      this.#isScheduled = false;
      if (this.#isClosed) return;
      for (const lane of this.#lanes) this.#step(lane);
    });
  }

  #step(lane: Lane): void {
    if (lane.work === undefined && !lane.isDue) return;
    lane.work ??= this.#work(lane);
    // Start with a whole budget, whichever of the deferred calls comes first.
    lane.budget.renew();
    if (lane.work.next().done === true) lane.work = undefined;
    else this.#scheduleTurn();
  }

  /** Runs passes until no watcher of the lane has room for events. */
  *#work(lane: Lane): Steps {
    for (;;) {
      lane.isDue = false;
      const ready = this.#readyIn(lane);
      if (ready.length === 0) return;
      lane.passes++;
      lane.budget.priority = USUAL;
      if (lane === this.#near) yield* this.#nearPass(ready);
      else if (lane === this.#narrow) yield* this.#narrowPass(ready);
      else if (lane === this.#far) yield* this.#farPass(ready);
      else yield* this.#pass(lane, ready[0]?.minimumRevision ?? 0, ready);
      if (lane.budget.spend(1 + LOOK_UNITS * lane.watchers.size)) yield;
    }
  }

  /** Returns the watchers whose streams have room. Cancels those that need compacted revisions. */
  #readyIn(lane: Lane): Watcher[] {
    const { compactRevision } = this.#options.history;
    const ready: Watcher[] = [];
    for (const watcher of lane.watchers) {
      if (watcher.minimumRevision < compactRevision) this.#cancel(watcher);
      else if (watcher.stream.canCatchUp) ready.push(watcher);
    }
    return ready;
  }

  /**
   * Every other pass starts at the watcher that is least behind. The others start at the median,
   * and so either serve half of the watchers or move half of them to the far lane.
   */
  *#nearPass(ready: readonly Watcher[]): Steps {
    const { history } = this.#options;
    const near = this.#near;
    const from = near.passes % 2 === 1 ? nearestOf(ready) : medianOf(ready);
    // So many revisions fit into one read only if their numbers have gaps.
    const isDistant = history.currentRevision - from > NEAR_PAGE.events;
    const page = history.eventsFrom({ main: from, sub: 0 }, isDistant ? PAGE : NEAR_PAGE);
    near.budget.spend(unitsOf(page));
    if (page.next.main > history.currentRevision) {
      yield* this.#pass(near, from, ready, { firstPage: page });
      return;
    }
    let room = NARROW_WATCHERS - this.#readyIn(this.#narrow).length;
    near.budget.spend(LOOK_UNITS * this.#narrow.watchers.size);
    for (const watcher of ready) {
      if (watcher.minimumRevision > from) continue;
      const isNarrow = !this.#wide.has(watcher) && room-- > 0;
      this.#move(watcher, near, isNarrow ? this.#narrow : this.#wideLaneOf(watcher));
    }
  }

  #wideLaneOf({ minimumRevision, options }: Watcher): Lane {
    if (this.#options.history.currentRevision - minimumRevision > NEAR_REVISIONS) return this.#far;
    return options.wantsPreviousValues ? this.#largeWithPrevious : this.#large;
  }

  /** Does nothing if the watcher was cancelled meanwhile. */
  #move(watcher: Watcher, from: Lane, to: Lane): void {
    if (!from.watchers.delete(watcher)) return;
    to.watchers.add(watcher);
    this.#wake(to);
  }

  /** Serves the watcher that has waited longest, and with it the others of the same range. */
  *#narrowPass(ready: readonly Watcher[]): Steps {
    const narrow = this.#narrow;
    const { options, minimumRevision: from } = ready[0] as Watcher;
    const [start, end] = [options.key, endOf(options)];
    const same = ready.filter((each) => each.options.key === start && endOf(each.options) === end);
    const search = this.#options.history.findChanges({ start, end, from, limit: NARROW_ITEMS });
    let step = search.next();
    for (; step.done !== true; step = search.next()) {
      if (narrow.budget.spend(SEARCH_STEP_UNITS)) yield;
    }
    const source = step.value;
    if (source !== undefined) yield* this.#pass(narrow, from, same, { source });
    for (const watcher of same) {
      const isWide = source === undefined && watcher.minimumRevision <= from;
      if (isWide) this.#wide.add(watcher);
      // A watcher that stays goes to the end of the lane.
      this.#move(watcher, narrow, isWide ? this.#wideLaneOf(watcher) : narrow);
    }
  }

  /**
   * Every other pass goes to the clients in turn. The others start at the watcher that is least
   * behind, so that watchers reach the current revision even while many of them share the lane.
   */
  *#farPass(ready: readonly Watcher[]): Steps {
    const far = this.#far;
    const leader = far.passes % 2 === 1 ? this.#nextLeader(ready) : undefined;
    if (leader === undefined) {
      yield* this.#pass(far, nearestOf(ready), ready);
      return;
    }
    const { client } = leader.stream;
    this.#lastLed.set(client, far.passes);
    const own = ready.filter(({ stream }) => stream.client === client);
    const others = ready.filter(({ stream }) => stream.client !== client);
    yield* this.#pass(far, leader.minimumRevision, own.concat(others));
  }

  /** Returns the longest-waiting watcher of the client whose last turn is longest ago. */
  #nextLeader(ready: readonly Watcher[]): Watcher | undefined {
    let leader: Watcher | undefined;
    let oldest = Number.POSITIVE_INFINITY;
    let previous: WatchClient | undefined;
    for (const watcher of ready) {
      const { client } = watcher.stream;
      if (client === previous) continue;
      previous = client;
      const led = this.#lastLed.get(client) ?? 0;
      if (led >= oldest) continue;
      oldest = led;
      leader = watcher;
    }
    return leader;
  }

  *#pass(
    lane: Lane,
    from: number,
    ready: readonly Watcher[],
    reading: Pick<PassOptions, 'source' | 'firstPage'> = {},
  ): Steps {
    const { history, maximumRevisions } = this.#options;
    const candidates = ready.filter(({ minimumRevision }) => minimumRevision >= from);
    const { budget } = lane;
    const result = yield* scanPass({
      history,
      budget,
      maximumRevisions,
      from,
      candidates,
      ...reading,
    });
    if (result === undefined) return;
    const isAtEnd = result.next > history.currentRevision;
    for (const cohort of result.audience.cohorts) {
      const next = Math.max(cohort.minimumRevision, cohort.fullAt ?? result.next);
      yield* this.#deliver(lane, cohort, next, isAtEnd && cohort.fullAt === undefined);
    }
  }

  /**
   * @param next the first revision that the watchers need after the cohort's events
   * @param isAtEnd whether the events reached the revision that was current when they were read
   */
  *#deliver(lane: Lane, cohort: Cohort, next: number, isAtEnd: boolean): Steps {
    const { history, onCaughtUp } = this.#options;
    const events = yield* cohort.events.finish(lane.budget);
    for (const watcher of cohort.watchers) {
      // Since the pass began, the watcher may have been cancelled, or other watchers may have
      // filled the queue of its stream.
      if (!lane.watchers.has(watcher)) continue;
      const { stream } = watcher;
      if (events.length > 0) {
        if (lane !== this.#near && stream.queuedBytes >= FAR_QUEUE_BYTES) continue;
        if (!stream.admits(watcher, events)) continue;
        stream.pushEvents(watcher, history.currentRevision, events);
        this.#events.inc(events.length);
      }
      watcher.minimumRevision = next;
      lane.watchers.delete(watcher);
      if (next > history.currentRevision) {
        this.#count();
        onCaughtUp(watcher);
      } else if (isAtEnd || (lane !== this.#near && lane !== this.#far)) {
        this.add(watcher);
      } else {
        lane.watchers.add(watcher);
      }
      if (lane.budget.spend(1)) yield;
    }
  }
}

/** Returns the first key after the watched ones; undefined if there is none. */
function endOf({ key, range }: WatchedKeys): KeyText | undefined {
  return range === 'key' ? `${key}\0` : range.end;
}

/** Returns the next revision of the watcher that is least behind. */
function nearestOf(watchers: readonly Watcher[]): number {
  return watchers.reduce((most, { minimumRevision }) => Math.max(most, minimumRevision), 0);
}

function medianOf(watchers: readonly Watcher[]): number {
  const revisions = new Float64Array(watchers.map(({ minimumRevision }) => minimumRevision));
  return revisions.sort()[(revisions.length - 1) >> 1] ?? 0;
}

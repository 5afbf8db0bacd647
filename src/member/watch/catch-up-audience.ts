import type { MvccEvent, MvccHistory } from '../../storage/mvcc/types.js';
import { EventEncoder, EventListBuilder, isWanted } from './event-encoding.js';
import type { KeyRange } from './interval-tree.js';
import { RangeIndex } from './range-index.js';
import type { Watcher } from './watcher.js';
import { variantOf, type WatcherOptions } from './watcher-options.js';

/** Once the events of a response reach this size in bytes, no further revision is added. */
const RESPONSE_BYTES = 4 * 1024 * 1024;
/**
 * Once the events in all responses of a pass reach this total size in bytes, the pass reads no
 * further revision.
 */
const PASS_BYTES = 16 * 1024 * 1024;
/** Cost of offering an event to a cohort, in units of `TurnBudget`. */
const COHORT_UNITS = 1 / 2;

/**
 * A group of watchers that want the same events from the same start revision, together with the
 * events found for the group.
 */
export interface Cohort {
  readonly options: WatcherOptions;
  readonly minimumRevision: number;
  readonly watchers: Watcher[];
  readonly events: EventListBuilder;
  /** Number of distinct revisions in `events`. */
  revisions: number;
  lastRevision: number;
  /** First revision that did not fit into the response. */
  fullAt: number | undefined;
}

interface CohortsOfRange extends KeyRange {
  readonly cohorts: Map<string, Cohort>;
}

/** The watchers that one catch-up pass serves, indexed by the keys that they watch. */
export class CatchUpAudience {
  readonly cohorts: Cohort[] = [];
  readonly #ranges = new RangeIndex<CohortsOfRange>((range) => ({ ...range, cohorts: new Map() }));
  readonly #maximumRevisions: number;
  readonly #plain: EventEncoder;
  readonly #withPrevious: EventEncoder;
  #open = 0;
  #bytes = 0;

  /** @param maximumRevisions maximum number of revisions in one response */
  constructor(history: MvccHistory, maximumRevisions: number) {
    this.#plain = new EventEncoder(history, false);
    this.#withPrevious = new EventEncoder(history, true);
    this.#maximumRevisions = maximumRevisions;
  }

  /**
   * Whether the pass needs no further events: all responses are full, or their total size has
   * reached its limit.
   */
  get isFull(): boolean {
    return this.#open === 0 || this.#bytes >= PASS_BYTES;
  }

  add(watcher: Watcher): void {
    const { options, minimumRevision } = watcher;
    const { cohorts } = this.#ranges.obtain(options);
    const name = `${variantOf(options)}@${minimumRevision}`;
    let cohort = cohorts.get(name);
    if (cohort === undefined) {
      cohort = {
        options,
        minimumRevision,
        watchers: [],
        events: new EventListBuilder(),
        revisions: 0,
        lastRevision: 0,
        fullAt: undefined,
      };
      cohorts.set(name, cohort);
      this.cohorts.push(cohort);
      this.#open++;
    }
    cohort.watchers.push(watcher);
  }

  /**
   * Adds an event to the responses of the watchers that want it. Returns the cost, in units of
   * `TurnBudget`.
   */
  collect(event: MvccEvent): number {
    let units = 0;
    this.#ranges.forKey(event.key, ({ cohorts }) => {
      for (const cohort of cohorts.values()) {
        units += COHORT_UNITS;
        if (this.#wants(cohort, event)) units += this.#append(cohort, event);
      }
    });
    return units;
  }

  #wants(cohort: Cohort, event: MvccEvent): boolean {
    return (
      cohort.fullAt === undefined &&
      event.modRevision >= cohort.minimumRevision &&
      isWanted(event, cohort.options)
    );
  }

  #append(cohort: Cohort, event: MvccEvent): number {
    const { events, options } = cohort;
    const { modRevision } = event;
    const { bytes } = events;
    if (modRevision !== cohort.lastRevision) {
      // Check the limits only between revisions, because a catch-up response contains whole
      // revisions.
      if (cohort.revisions >= this.#maximumRevisions || bytes >= RESPONSE_BYTES) {
        cohort.fullAt = modRevision;
        this.#open--;
        return 0;
      }
      cohort.lastRevision = modRevision;
      cohort.revisions++;
    }
    const encoder = options.wantsPreviousValues ? this.#withPrevious : this.#plain;
    const units = encoder.append(event, events);
    this.#bytes += events.bytes - bytes;
    return units;
  }
}

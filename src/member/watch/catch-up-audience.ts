import type { EventParts } from '../../protocol/proto/hot/watch.js';
import { type EncodableEvent, isWanted } from './event-encoding.js';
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

/**
 * A group of watchers that want the same events from the same start revision, together with the
 * events found for the group.
 */
export interface Cohort {
  readonly options: WatcherOptions;
  readonly minimumRevision: number;
  readonly watchers: Watcher[];
  readonly events: EventParts[];
  bytes: number;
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
  #open = 0;
  #bytes = 0;

  /** @param maximumRevisions maximum number of revisions in one response */
  constructor(maximumRevisions: number) {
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
        events: [],
        bytes: 0,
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
   * Adds an event to the responses of the watchers that want it. Returns the number of cohorts
   * checked.
   */
  collect(encodable: EncodableEvent): number {
    let looked = 0;
    this.#ranges.forKey(encodable.event.key, ({ cohorts }) => {
      for (const cohort of cohorts.values()) {
        looked++;
        if (this.#wants(cohort, encodable)) this.#append(cohort, encodable);
      }
    });
    return looked;
  }

  #wants(cohort: Cohort, { event }: EncodableEvent): boolean {
    return (
      cohort.fullAt === undefined &&
      event.modRevision >= cohort.minimumRevision &&
      isWanted(event, cohort.options)
    );
  }

  #append(cohort: Cohort, encodable: EncodableEvent): void {
    const { modRevision } = encodable.event;
    if (modRevision !== cohort.lastRevision) {
      // Check the limits only between revisions, because a catch-up response contains whole
      // revisions.
      if (cohort.revisions >= this.#maximumRevisions || cohort.bytes >= RESPONSE_BYTES) {
        cohort.fullAt = modRevision;
        this.#open--;
        return;
      }
      cohort.lastRevision = modRevision;
      cohort.revisions++;
    }
    const parts = encodable.parts(cohort.options.wantsPreviousValues);
    cohort.events.push(parts);
    cohort.bytes += parts.length;
    this.#bytes += parts.length;
  }
}

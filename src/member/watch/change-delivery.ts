import type { MvccChange, MvccEvent, MvccHistory } from '../../storage/mvcc/types.js';
import { EventEncoder, type EventList, EventListBuilder, isWanted } from './event-encoding.js';
import type { Steps, TurnBudget } from './turn-budget.js';
import type { Watcher } from './watcher.js';
import type { SameRange, WatcherGroup } from './watcher-group.js';
import { variantOf, type WatcherOptions } from './watcher-options.js';

/*
 * Costs in units of {@link TurnBudget}: of searching for the watchers of an event, of adding the
 * event to a response, of looking at a watcher, and of queueing encoded events for it.
 */
const SEARCH_UNITS = 1 / 2;
const MATCH_UNITS = 1 / 4;
const LOOK_UNITS = 1 / 64;
const WATCHER_UNITS = 1 / 8;

export interface DeliveryContext {
  readonly history: MvccHistory;
  readonly watchers: WatcherGroup;
  /** Whether the watchers want previous values. Either all of them do, or none. */
  readonly wantsPreviousValues: boolean;
  readonly budget: TurnBudget;
  /**
   * Sends the events of a revision to a watcher. If the queue of the watcher's stream is full,
   * removes the watcher from {@link watchers}.
   */
  send(watcher: Watcher, revision: number, events: EventList): void;
}

/** The events for those watchers of a range that have the same filters. */
interface Response {
  readonly variant: number;
  readonly options: WatcherOptions;
  readonly events: EventListBuilder;
}

/**
 * Sends a change to its watchers. Watchers may be added and removed between the steps; a watcher
 * added meanwhile wants only later revisions.
 */
export function* deliverChange(context: DeliveryContext, change: MvccChange): Steps {
  const { budget } = context;
  const { revision } = change;
  const responses = new Responses(context, change);
  while (!responses.collect()) yield;
  for (const [group, variants] of responses.byRange) {
    for (const { variant, events } of variants) {
      const list = yield* events.finish(budget);
      // Watchers removed during the loop are skipped.
      for (const watcher of group.watchers) {
        if (revision < watcher.minimumRevision || variantOf(watcher.options) !== variant) continue;
        context.send(watcher, revision, list);
        if (budget.spend(WATCHER_UNITS)) yield;
      }
    }
  }
}

/** Sorts the events of a change into the responses of the watched ranges. */
class Responses {
  readonly byRange = new Map<SameRange, Response[]>();
  readonly #context: DeliveryContext;
  readonly #revision: number;
  readonly #events: Iterator<MvccEvent>;
  readonly #encoder: EventEncoder;

  constructor(context: DeliveryContext, { revision, events }: MvccChange) {
    this.#context = context;
    this.#revision = revision;
    this.#events = events[Symbol.iterator]();
    this.#encoder = new EventEncoder(context.history, context.wantsPreviousValues);
  }

  /** Works until the budget of this turn is spent. Returns true if no event is left. */
  collect(): boolean {
    const { watchers, budget } = this.#context;
    let event: MvccEvent;
    let units = 0;
    const visit = (group: SameRange): void => {
      for (const { options, events } of this.byRange.get(group) ?? this.#begin(group)) {
        if (isWanted(event, options)) units += this.#encoder.append(event, events);
      }
      units += MATCH_UNITS;
    };
    do {
      const next = this.#events.next();
      if (next.done === true) return true;
      event = next.value;
      units = SEARCH_UNITS;
      watchers.forKey(event.key, visit);
    } while (!budget.spend(units));
    return false;
  }

  #begin(group: SameRange): Response[] {
    const responses: Response[] = [];
    let seen = 0;
    for (const { options, minimumRevision } of group.watchers) {
      const variant = variantOf(options);
      // The watcher may want only later revisions.
      if ((seen & (1 << variant)) !== 0 || this.#revision < minimumRevision) continue;
      seen |= 1 << variant;
      responses.push({ variant, options, events: new EventListBuilder() });
    }
    this.#context.budget.spend(LOOK_UNITS * group.watchers.size);
    this.byRange.set(group, responses);
    return responses;
  }
}

import type { EventParts } from '../../protocol/proto/hot/watch.js';
import type { MvccChange, MvccHistory } from '../../storage/mvcc/types.js';
import { EncodableEvent, type EventList, encodeEvents, isWanted } from './event-encoding.js';
import type { Steps, TurnBudget } from './turn-budget.js';
import type { Watcher } from './watcher.js';
import type { SameRange, WatcherGroup } from './watcher-group.js';
import { variantOf, type WatcherOptions } from './watcher-options.js';

/** Cost of reading a previous value, in units of {@link TurnBudget}. */
const PREVIOUS_VALUE_UNITS = 5;
/** Cost of queueing encoded events for a watcher, in units of {@link TurnBudget}. */
const WATCHER_UNITS = 1 / 8;

export interface DeliveryContext {
  readonly history: MvccHistory;
  readonly watchers: WatcherGroup;
  readonly budget: TurnBudget;
  /**
   * Sends the events of a revision to a watcher. If the queue of the watcher's stream is full,
   * removes the watcher from {@link watchers}.
   */
  send(watcher: Watcher, revision: number, events: EventList): void;
}

/**
 * Sends a change to its watchers. Watchers may be added and removed between the steps; a watcher
 * added meanwhile wants only later revisions.
 */
export function* deliverChange(context: DeliveryContext, change: MvccChange): Steps {
  const { history, watchers, budget } = context;
  const matches = new Map<SameRange, EncodableEvent[]>();
  let hits = 0;
  for (const event of change.events) {
    let encodable: EncodableEvent | undefined;
    watchers.forKey(event.key, (group) => {
      hits++;
      encodable ??= new EncodableEvent(event, history);
      const events = matches.get(group);
      if (events === undefined) matches.set(group, [encodable]);
      else events.push(encodable);
    });
    if (budget.spend(1 + hits)) yield;
    hits = 0;
  }
  for (const [group, events] of matches) {
    const lists = new Map<number, EventList>();
    // Watchers removed during the loop are skipped.
    for (const watcher of group.watchers) {
      // The watcher may want only later revisions.
      if (change.revision < watcher.minimumRevision) continue;
      const variant = variantOf(watcher.options);
      let list = lists.get(variant);
      if (list === undefined) {
        list = yield* encodeFor(watcher.options, events, budget);
        lists.set(variant, list);
        // The watcher may have been removed, or added again, while the events were encoded.
        if (!group.watchers.has(watcher) || change.revision < watcher.minimumRevision) continue;
      }
      context.send(watcher, change.revision, list);
      if (budget.spend(WATCHER_UNITS)) yield;
    }
  }
}

function* encodeFor(
  options: WatcherOptions,
  events: readonly EncodableEvent[],
  budget: TurnBudget,
): Steps<EventList> {
  const wanted: EventParts[] = [];
  const units = options.wantsPreviousValues ? PREVIOUS_VALUE_UNITS : 1;
  for (const encodable of events) {
    if (!isWanted(encodable.event, options)) continue;
    wanted.push(encodable.parts(options.wantsPreviousValues));
    if (budget.spend(units)) yield;
  }
  return yield* encodeEvents(wanted, budget);
}

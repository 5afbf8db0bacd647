import { EMPTY_BYTES } from '../../base/bytes.js';
import { EventParts, eventListSize, writeEvent } from '../../protocol/proto/hot/watch.js';
import type { MvccEvent, MvccHistory } from '../../storage/mvcc/types.js';
import type { Steps, TurnBudget } from './turn-budget.js';
import type { WatcherOptions } from './watcher-options.js';

/** Encoding this many bytes of events costs one unit of {@link TurnBudget}. */
const BYTES_PER_UNIT = 4096;
/** Cost of encoding an event, besides its bytes. */
const EVENT_UNITS = 1 / 4;

/** The events of a response. Watchers with the same events share the list. */
export interface EventList {
  /** The events as the last field of an encoded WatchResponse. */
  readonly encoded: Buffer;
  /** Number of events. */
  readonly length: number;
}

export const NO_EVENTS: EventList = { encoded: EMPTY_BYTES, length: 0 };

/** The result is a copy, so a queued response does not keep the pages of its rows in memory. */
export function* encodeEvents(events: readonly EventParts[], budget: TurnBudget): Steps<EventList> {
  if (events.length === 0) return NO_EVENTS;
  const encoded = Buffer.allocUnsafe(eventListSize(events));
  let offset = 0;
  for (let at = 0; at < events.length; at++) {
    const event = events[at] as EventParts;
    offset = writeEvent(encoded, offset, event);
    if (budget.spend(EVENT_UNITS + event.length / BYTES_PER_UNIT)) yield;
  }
  return { encoded, length: events.length };
}

/** Whether the filters of a watcher let an event through. */
export function isWanted(event: MvccEvent, options: WatcherOptions): boolean {
  return !(event.isDelete ? options.excludesDeletes : options.excludesPuts);
}

/** An event. Its previous value is read at most once. */
export class EncodableEvent {
  readonly event: MvccEvent;
  readonly #history: MvccHistory;
  #plain: EventParts | undefined;
  #withPrevious: EventParts | undefined;

  constructor(event: MvccEvent, history: MvccHistory) {
    this.event = event;
    this.#history = history;
  }

  parts(wantsPrevious: boolean): EventParts {
    const { event } = this;
    if (!wantsPrevious || event.isCreate) {
      this.#plain ??= new EventParts(event, undefined);
      return this.#plain;
    }
    if (this.#withPrevious === undefined) {
      const previous = this.#history.keyValueAt(event.key, event.modRevision - 1);
      this.#withPrevious = new EventParts(event, previous);
    }
    return this.#withPrevious;
  }
}

import {
  encodeEvent,
  encodeEventList,
  eventListSize,
  writeEvents,
} from '../../protocol/proto/hot/watch.js';
import type { MvccEvent, MvccHistory } from '../../storage/mvcc/types.js';
import type { Steps, TurnBudget } from './turn-budget.js';
import type { WatcherOptions } from './watcher-options.js';

/** Number of events that one step encodes. */
const EVENTS_PER_STEP = 512;

/**
 * An ordered list of encoded mvccpb.Event messages. Watchers with the same events share the list,
 * so it is encoded at most once.
 */
export class EventList {
  readonly events: readonly Buffer[];
  /** Total length of the events. */
  readonly bytes: number;
  #encoded: Buffer | undefined;

  constructor(events: readonly Buffer[]) {
    this.events = events;
    let bytes = 0;
    for (const event of events) bytes += event.length;
    this.bytes = bytes;
  }

  get length(): number {
    return this.events.length;
  }

  /** The events as the last field of an encoded WatchResponse. */
  get encoded(): Buffer {
    this.#encoded ??= encodeEventList(this.events);
    return this.#encoded;
  }

  /** Whether {@link encoded} is already computed or quick to compute. */
  get isPrepared(): boolean {
    return this.length <= EVENTS_PER_STEP || this.#encoded !== undefined;
  }

  /** Computes {@link encoded} in several steps if the list is long. */
  *prepare(budget: TurnBudget): Steps {
    if (this.isPrepared) return;
    const list = Buffer.allocUnsafe(eventListSize(this.events));
    let offset = 0;
    for (let from = 0; from < this.length; from += EVENTS_PER_STEP) {
      offset = writeEvents(list, offset, this.events.slice(from, from + EVENTS_PER_STEP));
      if (budget.spend(EVENTS_PER_STEP)) yield;
    }
    this.#encoded = list;
  }
}

export const NO_EVENTS = new EventList([]);

/** Whether the filters of a watcher let an event through. */
export function isWanted(event: MvccEvent, options: WatcherOptions): boolean {
  return !(event.isDelete ? options.excludesDeletes : options.excludesPuts);
}

/**
 * An event. Each of its two encodings, with and without the previous value, is computed at most
 * once.
 */
export class EncodableEvent {
  readonly event: MvccEvent;
  readonly #history: MvccHistory;
  #plain: Buffer | undefined;
  #withPrevious: Buffer | undefined;

  constructor(event: MvccEvent, history: MvccHistory) {
    this.event = event;
    this.#history = history;
  }

  encode(wantsPrevious: boolean): Buffer {
    const { event } = this;
    if (!wantsPrevious || event.isCreate) {
      this.#plain ??= encodeEvent(event.isDelete, event.keyValue, undefined);
      return this.#plain;
    }
    if (this.#withPrevious === undefined) {
      const previous = this.#history.keyValueAt(event.key, event.modRevision - 1);
      this.#withPrevious = encodeEvent(event.isDelete, event.keyValue, previous);
    }
    return this.#withPrevious;
  }
}

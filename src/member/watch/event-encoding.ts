import { EMPTY_BYTES, writeBytes } from '../../base/bytes.js';
import { EventParts, listedEventSize, writeEvent } from '../../protocol/proto/hot/watch.js';
import type { MvccEvent, MvccHistory } from '../../storage/mvcc/types.js';
import type { Steps, TurnBudget } from './turn-budget.js';
import type { WatcherOptions } from './watcher-options.js';

/*
 * Costs in units of {@link TurnBudget}: of encoding an event besides its bytes, of reading its
 * previous value, of copying a byte, and of copying a piece besides its bytes.
 */
const EVENT_UNITS = 1 / 2;
const PREVIOUS_VALUE_UNITS = 3;
const BYTE_UNITS = 1 / 4096;
const PIECE_UNITS = 1 / 4;
/** The chunks of an encoder grow up to this size. A larger event gets a chunk of its own. */
const CHUNK_BYTES = 128 * 1024;

/** The events of a response. Watchers with the same events share the list. */
export interface EventList {
  /** The events as the last field of an encoded WatchResponse. */
  readonly encoded: Buffer;
  /** Number of events. */
  readonly length: number;
}

export const NO_EVENTS: EventList = { encoded: EMPTY_BYTES, length: 0 };

/** Whether the filters of a watcher let an event through. */
export function isWanted(event: MvccEvent, options: WatcherOptions): boolean {
  return !(event.isDelete ? options.excludesDeletes : options.excludesPuts);
}

/** Encoded events that lie next to each other: `chunk[start, end)`. */
interface Piece {
  readonly chunk: Buffer;
  readonly start: number;
  end: number;
  next: Piece | undefined;
}

/** Collects the encoded events of one response. */
export class EventListBuilder {
  /** Number of events so far. */
  length = 0;
  bytes = 0;
  #first: Piece | undefined;
  #last: Piece | undefined;

  /** Appends the event in `chunk[start, end)`. These bytes must not change. */
  add(chunk: Buffer, start: number, end: number): void {
    const last = this.#last;
    this.length++;
    this.bytes += end - start;
    if (last?.chunk === chunk && last.end === start) {
      last.end = end;
      return;
    }
    this.#last = { chunk, start, end, next: undefined };
    if (last === undefined) this.#first = this.#last;
    else last.next = this.#last;
  }

  /** The result keeps no bytes of other events in memory while it is queued. */
  *finish(budget: TurnBudget): Steps<EventList> {
    const { length, bytes } = this;
    const first = this.#first;
    if (first === undefined) return NO_EVENTS;
    if (first.next === undefined && first.chunk.length === bytes) {
      return { encoded: first.chunk, length };
    }
    const encoded = Buffer.allocUnsafe(bytes);
    let offset = 0;
    for (let piece: Piece | undefined = first; piece !== undefined; piece = piece.next) {
      const { chunk, start, end } = piece;
      offset = writeBytes(encoded, offset, chunk.subarray(start, end));
      if (budget.spend(PIECE_UNITS + (end - start) * BYTE_UNITS)) yield;
    }
    return { encoded, length };
  }
}

/**
 * Encodes each event once, as soon as it is found, however many lists it belongs to. No object
 * remains of an event, so that a large revision does not burden the garbage collector.
 */
export class EventEncoder {
  /** Set if the events get their previous values. */
  readonly #history: MvccHistory | undefined;
  /** The last event, which is encoded in `#chunk[#start, #end)`. */
  #event: MvccEvent | undefined;
  #chunk: Buffer = EMPTY_BYTES;
  #start = 0;
  #end = 0;

  constructor(history: MvccHistory, wantsPreviousValues: boolean) {
    this.#history = wantsPreviousValues ? history : undefined;
  }

  /**
   * Appends an event to a list. All calls for one event must follow each other.
   * @returns the cost, in units of {@link TurnBudget}
   */
  append(event: MvccEvent, list: EventListBuilder): number {
    const units = event === this.#event ? 0 : this.#encode(event);
    list.add(this.#chunk, this.#start, this.#end);
    return units;
  }

  #encode(event: MvccEvent): number {
    const history = event.isCreate ? undefined : this.#history;
    const parts = new EventParts(event, history?.keyValueAt(event.key, event.modRevision - 1));
    const size = listedEventSize(parts);
    if (this.#end + size > this.#chunk.length) {
      // The first chunk has just the size of its event. Most changes have no other.
      const usual = Math.min(CHUNK_BYTES, 4 * this.#chunk.length);
      this.#chunk = Buffer.allocUnsafe(Math.max(size, usual));
      this.#end = 0;
    }
    this.#event = event;
    this.#start = this.#end;
    this.#end = writeEvent(this.#chunk, this.#start, parts);
    return EVENT_UNITS + size * BYTE_UNITS + (history === undefined ? 0 : PREVIOUS_VALUE_UNITS);
  }
}

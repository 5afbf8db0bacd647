import { EMPTY_BYTES } from '../../../../base/bytes.js';
import type { WatchUpdate } from '../../../../client/watcher.js';
import { ResponseHeader } from '../../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { Event, Event_EventType } from '../../../../protocol/proto/gen/mvccpb/kv.js';
import { encodeEventList } from '../../../../protocol/proto/hot/watch.js';
import type { Namespace } from '../../cluster/namespace.js';

/** Which events of a range a watcher wants. */
export interface EventSelection {
  /** The first revision that the watcher has not received yet. */
  readonly nextRevision: number;
  readonly excludesPuts: boolean;
  readonly excludesDeletes: boolean;
  readonly wantsPreviousValues: boolean;
}

/**
 * An update from the cluster for all watchers of a range. Watchers that want the same events share
 * one encoding of them.
 */
export class SharedUpdate {
  readonly header: Uint8Array;
  /** The revision in the header. */
  readonly revision: number;
  readonly #events: readonly Event[];
  readonly #withValues: (Buffer | undefined)[] = [];
  readonly #withoutValues: (Buffer | undefined)[] = [];
  #wholeWith: Buffer | undefined;
  #wholeWithout: Buffer | undefined;

  constructor({ header, events }: WatchUpdate, namespace: Namespace) {
    this.header = encodeHeader(header);
    this.revision = header?.revision ?? 0;
    this.#events = namespace.isEmpty
      ? events
      : events.map(({ type, kv, prevKv }) => ({
          type,
          kv: kv === undefined ? undefined : namespace.strip(kv),
          prevKv: prevKv === undefined ? undefined : namespace.strip(prevKv),
        }));
  }

  /** Whether the update reports only that there were no events up to its revision. */
  get isProgress(): boolean {
    return this.#events.length === 0;
  }

  /** The revision of the last event; 0 if there is none. */
  get lastRevision(): number {
    return revisionOf(this.#events.at(-1));
  }

  /** Returns the encoded events that a watcher wants; empty if there are none. */
  select(selection: EventSelection): Buffer {
    const { nextRevision, excludesPuts, excludesDeletes, wantsPreviousValues } = selection;
    const all = this.#events;
    if (excludesPuts || excludesDeletes || revisionOf(all[0]) < nextRevision) {
      const chosen = all.flatMap((event, position) => {
        const isDelete = event.type === Event_EventType.DELETE;
        const isExcluded = isDelete ? excludesDeletes : excludesPuts;
        if (isExcluded || revisionOf(event) < nextRevision) return [];
        return [this.#encoded(position, wantsPreviousValues)];
      });
      return chosen.length === 0 ? EMPTY_BYTES : encodeEventList(chosen);
    }
    if (wantsPreviousValues) {
      this.#wholeWith ??= this.#whole(true);
      return this.#wholeWith;
    }
    this.#wholeWithout ??= this.#whole(false);
    return this.#wholeWithout;
  }

  #whole(hasPreviousValues: boolean): Buffer {
    return encodeEventList(
      this.#events.map((_, position) => this.#encoded(position, hasPreviousValues)),
    );
  }

  #encoded(position: number, hasPreviousValue: boolean): Buffer {
    const known = hasPreviousValue ? this.#withValues : this.#withoutValues;
    const event = this.#events[position] as Event;
    const encoded =
      known[position] ??
      Buffer.from(
        Event.encode(hasPreviousValue ? event : { ...event, prevKv: undefined }).finish(),
      );
    known[position] = encoded;
    return encoded;
  }
}

export function encodeHeader(header: ResponseHeader | undefined): Uint8Array {
  return header === undefined ? EMPTY_BYTES : ResponseHeader.encode(header).finish();
}

function revisionOf(event: Event | undefined): number {
  return event?.kv?.modRevision ?? 0;
}

import type { EventList } from '../../member/watch/event-encoding.js';
import type { Watcher } from '../../member/watch/watcher.js';
import { MESSAGE_PREFIX_BYTES, writePrefix } from '../../protocol/grpc/framing/message-prefix.js';
import type { FramedMessages } from '../../protocol/grpc/transport.js';
import { eventResponseSize, writeEventResponse } from '../../protocol/proto/hot/watch.js';

/** Maximum size in bytes of the events in a response that is encoded here. */
export const SHARED_RESPONSE_EVENT_BYTES = 4096;
/** Approximate maximum size in bytes of the responses that are encoded together. */
const TOGETHER_BYTES = 64 * 1024;

/** Encoded responses that deliver the same events to several watchers of a stream. */
interface Encoded {
  readonly header: Uint8Array;
  readonly ids: readonly (number | bigint)[];
  readonly messages: FramedMessages;
}

/**
 * When several watchers of a stream receive the same events, encodes all their responses in one
 * step. Streams whose watchers have the same ids share the encoded bytes. This is common, because
 * clients let the server choose the ids, which start at 0.
 */
export class SharedResponses {
  /** The most recently encoded responses for each list of events. */
  readonly #last = new WeakMap<EventList, Encoded>();

  /** Returns the maximum number of watchers for one call of {@link encode}. */
  static most(events: EventList): number {
    return Math.ceil(TOGETHER_BYTES / events.encoded.length);
  }

  encode(header: Uint8Array, watchers: readonly Watcher[], events: EventList): FramedMessages {
    const last = this.#last.get(events);
    if (last?.header === header && haveIds(watchers, last.ids)) return last.messages;
    const ids = watchers.map(({ fastId }) => fastId);
    const messages = encodeAll(header, ids, events.encoded);
    this.#last.set(events, { header, ids, messages });
    return messages;
  }
}

function haveIds(watchers: readonly Watcher[], ids: readonly (number | bigint)[]): boolean {
  if (watchers.length !== ids.length) return false;
  for (let index = 0; index < ids.length; index++) {
    if (watchers[index]?.fastId !== ids[index]) return false;
  }
  return true;
}

function encodeAll(
  header: Uint8Array,
  ids: readonly (number | bigint)[],
  eventList: Buffer,
): FramedMessages {
  let size = ids.length * MESSAGE_PREFIX_BYTES;
  for (const id of ids) size += eventResponseSize(header, id, eventList);
  const bytes = Buffer.allocUnsafe(size);
  let offset = 0;
  for (const id of ids) {
    offset = writePrefix(bytes, offset, eventResponseSize(header, id, eventList));
    offset = writeEventResponse(bytes, offset, header, id, eventList);
  }
  return { bytes, count: ids.length };
}

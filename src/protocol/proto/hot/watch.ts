import { EMPTY_BYTES } from '../../../base/bytes.js';
import { Event_EventType } from '../gen/mvccpb/kv.js';
import {
  bytesFieldSize,
  bytesFieldsSize,
  optionalBigintFieldSize,
  optionalBytesFieldSize,
  optionalFlagSize,
  optionalNumberFieldSize,
  writeBytesField,
  writeBytesFields,
  writeNumberField,
  writeOptionalBigintField,
  writeOptionalBytesField,
  writeOptionalFlag,
  writeOptionalNumberField,
} from '../wire/fields.js';

/** Field number of the events in a WatchResponse. */
const EVENTS_FIELD = 11;

/** Encodes a mvccpb.Event from encoded KeyValues. */
export function encodeEvent(
  isDelete: boolean,
  keyValue: Uint8Array,
  previous: Uint8Array | undefined,
): Buffer {
  const size =
    optionalFlagSize(isDelete) +
    bytesFieldSize(keyValue.length) +
    (previous === undefined ? 0 : bytesFieldSize(previous.length));
  const buffer = Buffer.allocUnsafe(size);
  let offset = isDelete ? writeNumberField(buffer, 0, 1, Event_EventType.DELETE) : 0;
  offset = writeBytesField(buffer, offset, 2, keyValue);
  if (previous !== undefined) {
    writeBytesField(buffer, offset, 3, previous);
  }
  return buffer;
}

/** Returns the number of bytes that encoded events take in a WatchResponse. */
export function eventListSize(events: readonly Uint8Array[]): number {
  return bytesFieldsSize(events);
}

/**
 * Encodes the list of events at the end of a WatchResponse. Watchers that receive the same events
 * share the result.
 */
export function encodeEventList(events: readonly Uint8Array[]): Buffer {
  const buffer = Buffer.allocUnsafe(eventListSize(events));
  writeBytesFields(buffer, 0, EVENTS_FIELD, events);
  return buffer;
}

/**
 * Writes `events` into the buffer of an encoded event list, starting at `offset`. Returns the
 * offset after the last event.
 */
export function writeEvents(list: Buffer, offset: number, events: readonly Uint8Array[]): number {
  return writeBytesFields(list, offset, EVENTS_FIELD, events);
}

/** Returns the length of a WatchResponse that contains only a header, the watch id and events. */
export function eventResponseSize(
  header: Uint8Array,
  watchId: number | bigint,
  eventList: Buffer,
): number {
  const idBytes =
    typeof watchId === 'number'
      ? optionalNumberFieldSize(watchId)
      : optionalBigintFieldSize(watchId);
  return bytesFieldSize(header.length) + idBytes + eventList.length;
}

/** Writes the response that {@link eventResponseSize} describes. Returns the offset after it. */
export function writeEventResponse(
  buffer: Buffer,
  start: number,
  header: Uint8Array,
  watchId: number | bigint,
  eventList: Buffer,
): number {
  let offset = writeBytesField(buffer, start, 1, header);
  offset =
    typeof watchId === 'number'
      ? writeOptionalNumberField(buffer, offset, 2, watchId)
      : writeOptionalBigintField(buffer, offset, 2, watchId);
  buffer.set(eventList, offset);
  return offset + eventList.length;
}

/**
 * The fields of a WatchResponse besides the header and the events. Missing fields have their zero
 * values.
 */
export interface WatchResponseFields {
  readonly watchId: bigint;
  readonly created?: boolean;
  readonly canceled?: boolean;
  readonly compactRevision?: number;
  readonly cancelReason?: string;
  readonly fragment?: boolean;
}

/** Returns the length of the result of {@link encodeWatchResponse}. */
export function watchResponseSize(
  header: Uint8Array,
  fields: WatchResponseFields,
  eventListBytes: number,
): number {
  return (
    bytesFieldSize(header.length) +
    optionalBigintFieldSize(fields.watchId) +
    optionalFlagSize(fields.created === true) +
    optionalFlagSize(fields.canceled === true) +
    optionalNumberFieldSize(fields.compactRevision ?? 0) +
    optionalBytesFieldSize(Buffer.byteLength(fields.cancelReason ?? '')) +
    optionalFlagSize(fields.fragment === true) +
    eventListBytes
  );
}

/** Encodes a WatchResponse from an encoded header and the result of {@link encodeEventList}. */
export function encodeWatchResponse(
  header: Uint8Array,
  fields: WatchResponseFields,
  eventList: Uint8Array = EMPTY_BYTES,
): Buffer {
  const buffer = Buffer.allocUnsafe(watchResponseSize(header, fields, eventList.length));
  let offset = writeBytesField(buffer, 0, 1, header);
  offset = writeOptionalBigintField(buffer, offset, 2, fields.watchId);
  offset = writeOptionalFlag(buffer, offset, 3, fields.created === true);
  offset = writeOptionalFlag(buffer, offset, 4, fields.canceled === true);
  offset = writeOptionalNumberField(buffer, offset, 5, fields.compactRevision ?? 0);
  if (fields.cancelReason !== undefined && fields.cancelReason !== '') {
    offset = writeOptionalBytesField(buffer, offset, 6, Buffer.from(fields.cancelReason));
  }
  offset = writeOptionalFlag(buffer, offset, 7, fields.fragment === true);
  buffer.set(eventList, offset);
  return buffer;
}

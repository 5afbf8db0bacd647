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
  writeLengthPrefix,
  writeNumberField,
  writeOptionalBigintField,
  writeOptionalBytesField,
  writeOptionalFlag,
  writeOptionalNumberField,
} from '../wire/fields.js';
import { type DeletedKey, deletedKeyValueSize, writeDeletedKeyValue } from './key-value.js';

/** Field number of the events in a WatchResponse. */
const EVENTS_FIELD = 11;

/** A change of one key. The `keyValue` of a deletion is not used. */
export interface ChangedKey extends DeletedKey {
  readonly isDelete: boolean;
  readonly keyValue: Uint8Array;
}

/** The parts of a mvccpb.Event. */
export class EventParts {
  readonly change: ChangedKey;
  /** The encoded previous KeyValue. */
  readonly previous: Uint8Array | undefined;
  /** Length of the encoded event. */
  readonly length: number;

  constructor(change: ChangedKey, previous: Uint8Array | undefined) {
    const { isDelete } = change;
    this.change = change;
    this.previous = previous;
    this.length =
      optionalFlagSize(isDelete) +
      bytesFieldSize(isDelete ? deletedKeyValueSize(change) : change.keyValue.length) +
      (previous === undefined ? 0 : bytesFieldSize(previous.length));
  }
}

/** Returns the number of bytes that an event takes in a WatchResponse. */
export function listedEventSize({ length }: EventParts): number {
  return bytesFieldSize(length);
}

/** Writes an event into the list at the end of a WatchResponse. Returns the offset after it. */
export function writeEvent(list: Buffer, start: number, event: EventParts): number {
  let offset = writeLengthPrefix(list, start, EVENTS_FIELD, event.length);
  const { change, previous } = event;
  if (change.isDelete) {
    offset = writeNumberField(list, offset, 1, Event_EventType.DELETE);
    offset = writeLengthPrefix(list, offset, 2, deletedKeyValueSize(change));
    offset = writeDeletedKeyValue(list, offset, change);
  } else {
    offset = writeBytesField(list, offset, 2, change.keyValue);
  }
  return previous === undefined ? offset : writeBytesField(list, offset, 3, previous);
}

/** Returns the list at the end of a WatchResponse, from events that are already encoded. */
export function encodeEventList(events: readonly Uint8Array[]): Buffer {
  const buffer = Buffer.allocUnsafe(bytesFieldsSize(events));
  writeBytesFields(buffer, 0, EVENTS_FIELD, events);
  return buffer;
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

/** Encodes a WatchResponse from an encoded header and an encoded list of events. */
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

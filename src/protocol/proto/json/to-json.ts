import { enumNames, type MessageField, type MessageTable, messageTable } from '../message-table.js';
import { BinaryReader } from '../wire/reader.js';
import { MessageSource } from './message-source.js';

/** Submessages and `bytes` fields larger than this many bytes are written in several steps. */
const STEP_BYTES = 64 * 1024;
/**
 * Number of bytes of a long value that are converted to base64 in one step. It is a multiple of 3,
 * so that the steps need no padding.
 */
const BASE64_STEP_BYTES = 48 * 1024;
/** Text is returned as soon as it has at least this many characters. */
const STEP_CHARACTERS = 64 * 1024;

const LENGTH_PREFIXED = 2;

/**
 * Converts an encoded message to JSON in several steps, so that the caller can do other work in
 * between. As in etcd, the fields are named as in the .proto file, and fields with their default
 * value are left out.
 * @param pieces the message, in one or several pieces
 */
export function* jsonSteps(pieces: readonly Buffer[], table: MessageTable): Generator<string> {
  const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
  yield* largeMessage(new MessageSource(pieces), length, table);
}

/** Writes the punctuation of an object: braces, names, commas and the brackets of repeated fields. */
class ObjectFrame {
  #list: MessageField | undefined;
  #isEmpty = true;

  /** Returns the JSON text that precedes a value of the field. */
  before(field: MessageField): string {
    if (field === this.#list) return ',';
    const end = this.#list === undefined ? '' : ']';
    const separator = this.#isEmpty ? '{' : ',';
    this.#isEmpty = false;
    this.#list = field.isRepeated ? field : undefined;
    return `${end}${separator}${field.label}${field.isRepeated ? '[' : ''}`;
  }

  end(): string {
    if (this.#isEmpty) return '{}';
    return this.#list === undefined ? '}' : ']}';
  }
}

function* largeMessage(
  source: MessageSource,
  length: number,
  table: MessageTable,
): Generator<string> {
  const end = source.position + length;
  const frame = new ObjectFrame();
  let text = '';
  while (source.position < end) {
    const tag = source.number();
    const field = table.withNumber(tag >>> 3);
    const isPrefixed = (tag & 7) === LENGTH_PREFIXED;
    const size = isPrefixed ? source.number() : 0;
    if (field !== undefined && size > STEP_BYTES && field.kind !== 'string') {
      yield text + frame.before(field);
      text = '';
      if (field.kind === 'message') yield* largeMessage(source, size, messageTable(field.type));
      else yield* largeBytes(source, size);
      continue;
    }
    const value = isPrefixed ? source.take(size) : source.varint();
    if (field !== undefined) {
      text += fieldText(new BinaryReader(value), isPrefixed ? size : undefined, field, frame);
    }
    if (text.length < STEP_CHARACTERS) continue;
    yield text;
    text = '';
  }
  yield text + frame.end();
}

function* largeBytes(source: MessageSource, length: number): Generator<string> {
  let quote = '"';
  for (let left = length; left > 0; left -= BASE64_STEP_BYTES) {
    yield quote + source.take(Math.min(left, BASE64_STEP_BYTES)).toString('base64');
    quote = '';
  }
  yield '"';
}

function messageText(reader: BinaryReader, length: number, table: MessageTable): string {
  const outerEnd = reader.len;
  const end = reader.enter(length);
  const frame = new ObjectFrame();
  let text = '';
  while (reader.pos < end) {
    const tag = reader.tag();
    const field = table.withNumber(tag >>> 3);
    if (field === undefined) {
      reader.skip(tag);
      continue;
    }
    const size = (tag & 7) === LENGTH_PREFIXED ? reader.lengthPrefix() : undefined;
    text += fieldText(reader, size, field, frame);
  }
  reader.leave(outerEnd);
  return text + frame.end();
}

/**
 * Returns the JSON text of a field: an object member, or the next element of an array. The field's
 * tag and length must have been read already.
 * @param size length of the field's contents; undefined if the value is a single number
 */
function fieldText(
  reader: BinaryReader,
  size: number | undefined,
  field: MessageField,
  frame: ObjectFrame,
): string {
  if (size === undefined) return numberMember(reader, field, frame);
  if (field.kind === 'message') {
    return frame.before(field) + messageText(reader, size, messageTable(field.type));
  }
  const start = reader.pos;
  const end = start + size;
  if (field.kind === 'bytes' || field.kind === 'string') {
    reader.pos = end;
    if (size === 0 && !hasPresence(field)) return '';
    const isText = field.kind === 'string';
    const value = reader.buf.toString(isText ? 'utf8' : 'base64', start, end);
    return frame.before(field) + (isText ? JSON.stringify(value) : `"${value}"`);
  }
  // Repeated numbers are packed into one field.
  let text = '';
  while (reader.pos < end) text += numberMember(reader, field, frame);
  return text;
}

function numberMember(reader: BinaryReader, field: MessageField, frame: ObjectFrame): string {
  const value = numberText(reader, field);
  const isDefault = value === '0' || value === '"0"' || value === 'false';
  return isDefault && !hasPresence(field) ? '' : frame.before(field) + value;
}

/** Whether the field is written even if it has its default value. */
function hasPresence({ isRepeated, oneof }: MessageField): boolean {
  return isRepeated || oneof !== undefined;
}

function numberText(reader: BinaryReader, field: MessageField): string {
  switch (field.kind) {
    case 'bool':
      return reader.bool() ? 'true' : 'false';
    case 'enum': {
      const number = reader.int32();
      const name = number === 0 && !hasPresence(field) ? undefined : enumNames(field)[number];
      return name === undefined ? String(number) : `"${name}"`;
    }
    case 'int64':
    case 'uint64':
      return wideText(reader, field.kind === 'int64');
    default:
      return String(field.kind === 'int32' ? reader.int32() : reader.uint32());
  }
}

/** Uses a bigint only for numbers beyond 2^53, because bigints are much slower. */
function wideText(reader: BinaryReader, isSigned: boolean): string {
  const start = reader.pos;
  const number = isSigned ? reader.int64Saturated() : reader.uint64Saturated();
  if (Math.abs(number) < Number.MAX_SAFE_INTEGER) return `"${number}"`;
  reader.pos = start;
  return `"${isSigned ? reader.int64() : reader.uint64()}"`;
}

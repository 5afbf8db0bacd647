import { DecodeError } from '../../protocol/proto/decode-error.js';
import {
  enumNames,
  type FieldName,
  fieldOf,
  type MessageField,
  type MessageName,
} from '../../protocol/proto/message-table.js';
import { BinaryReader } from '../../protocol/proto/wire/reader.js';
import { bytesMember, textMember } from './json-text.js';

/** A message field that may appear in the log. */
export interface AuditField {
  /** Field number and wire type, as encoded before the value. */
  readonly tag: number;
  /** Reads the value and returns its JSON members, each preceded by a comma. */
  readonly read: (reader: BinaryReader) => string;
  /** The text to log if the message does not contain this field. */
  readonly absent: string;
  /** Name of a repeated field; `read` then returns one element. */
  readonly list?: string;
}

/** Says how a field is logged. */
export type FieldFormat = (declared: MessageField) => AuditField;

/** Lists the logged fields of a message type by their names, in the order in which they are logged. */
export function auditFields<Message extends MessageName>(
  message: Message,
  formats: Readonly<Partial<Record<FieldName<Message>, FieldFormat>>>,
): readonly AuditField[] {
  const entries = Object.entries(formats) as [FieldName<Message>, FieldFormat][];
  return entries.map(([name, format]) => format(fieldOf(message, name)));
}

function field(read: AuditField['read'], absent = ''): FieldFormat {
  return ({ tag }) => ({ tag, read, absent });
}

/**
 * Describes a bytes field, written as text if possible (see `json-text.ts`), and omitted if empty.
 */
export function bytesField(name: string): FieldFormat {
  return field((reader) => {
    const length = reader.lengthPrefix();
    const start = reader.pos;
    reader.pos += length;
    return length === 0 ? '' : bytesMember(name, reader.buf, start, reader.pos);
  });
}

/** Describes a string field, written as an empty string if absent. */
export function textField(name: string): FieldFormat {
  const read = (reader: BinaryReader): string => textMember(name, reader.string());
  return field(read, textMember(name, ''));
}

/** Describes a repeated string field, omitted if empty. */
export function textListField(name: string): FieldFormat {
  const read = (reader: BinaryReader): string => JSON.stringify(reader.string());
  return ({ tag }) => ({ tag, read, absent: '', list: name });
}

/** Describes a number field, omitted if 0. */
export function numberField(name: string): FieldFormat {
  return field((reader) => {
    const value = reader.int64Saturated();
    return value === 0 ? '' : `,"${name}":${value}`;
  });
}

/** Describes a number field that is written even if it is 0. */
export function countField(name: string): FieldFormat {
  const read = (reader: BinaryReader): string => `,"${name}":${reader.int64Saturated()}`;
  return field(read, `,"${name}":0`);
}

/**
 * Describes the id of a lease or member, written in hexadecimal as etcdctl prints it, and omitted
 * if 0.
 */
export function idField(name: string): FieldFormat {
  return field((reader) => {
    const id = reader.uint64();
    return id === 0n ? '' : `,"${name}":"${id.toString(16)}"`;
  });
}

/** Describes a boolean field, written as false if absent. */
export function flagField(name: string): FieldFormat {
  const read = (reader: BinaryReader): string => `,"${name}":${reader.bool()}`;
  return field(read, `,"${name}":false`);
}

/** Describes an enum field. Values without a name are written as numbers. */
export function choiceField(name: string): FieldFormat {
  return (declared) => {
    const choices = enumNames(declared);
    const told = (value: number): string => textMember(name, choices[value] ?? String(value));
    return field((reader) => told(reader.int32()), told(0))(declared);
  };
}

/** Describes a nested message. Only the given `fields` of that message are written. */
export function messageField(fields: readonly AuditField[]): FieldFormat {
  return field((reader) => inMessage(reader, () => readFields(reader, fields)));
}

/** Reads the nested message at the reader's position. */
export function inMessage<Result>(reader: BinaryReader, read: () => Result): Result {
  const outerEnd = reader.len;
  reader.enter(reader.lengthPrefix());
  const result = read();
  reader.leave(outerEnd);
  return result;
}

/**
 * Returns the JSON members for a message. Fields that are not in `fields` are skipped, so an
 * unexpected field never reaches the log. If a field occurs several times, the last one counts, as
 * in the codecs.
 * @param lastTag stop at the first field with a higher tag
 * @throws DecodeError
 */
export function readFields(
  reader: BinaryReader,
  fields: readonly AuditField[],
  lastTag = Number.POSITIVE_INFINITY,
): string {
  const { pos } = reader;
  const members = readInOrder(reader, fields, lastTag);
  if (members !== undefined) return members;
  reader.pos = pos;
  return readInAnyOrder(reader, fields, lastTag);
}

/** Fast path. Returns undefined if fields repeat or are not in the order of `fields`. */
function readInOrder(
  reader: BinaryReader,
  fields: readonly AuditField[],
  lastTag: number,
): string | undefined {
  let members = '';
  let next = 0;
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag > lastTag) break;
    const position = positionOf(fields, tag);
    const known = fields[position];
    if (known === undefined) {
      reader.skip(tag);
      continue;
    }
    if (position < next || known.list !== undefined) return undefined;
    for (; next < position; next++) members += fields[next]?.absent ?? '';
    members += known.read(reader);
    next += 1;
  }
  for (; next < fields.length; next++) members += fields[next]?.absent ?? '';
  return members;
}

function readInAnyOrder(
  reader: BinaryReader,
  fields: readonly AuditField[],
  lastTag: number,
): string {
  const texts = fields.map(({ absent }) => absent);
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag > lastTag) break;
    const position = positionOf(fields, tag);
    const known = fields[position];
    if (known === undefined) reader.skip(tag);
    else if (known.list === undefined) texts[position] = known.read(reader);
    else texts[position] = withElement(texts[position] ?? '', known.list, known.read(reader));
  }
  return texts.join('');
}

function positionOf(fields: readonly AuditField[], tag: number): number {
  for (let position = 0; position < fields.length; position++) {
    if (fields[position]?.tag === tag) return position;
  }
  return -1;
}

function withElement(list: string, name: string, element: string): string {
  return list === '' ? `,"${name}":[${element}]` : `${list.slice(0, -1)},${element}]`;
}

/** Like {@link readFields}, for a request. Returns an empty string if the request is malformed. */
export function requestMembers(bytes: Uint8Array, fields: readonly AuditField[]): string {
  if (fields.length === 0) return '';
  return membersOrNone(() => readFields(new BinaryReader(bytes), fields));
}

/**
 * Like {@link readFields}, for a response. This server encodes fields in order, so reading stops
 * after the last field that is needed.
 */
export function responseMembers(bytes: Uint8Array, fields: readonly AuditField[]): string {
  const last = fields.at(-1);
  if (last === undefined) return '';
  return readFields(new BinaryReader(bytes), fields, last.tag);
}

/**
 * Calls `read`. Returns an empty string if the request is malformed. Such a request is refused, and
 * none of its fields are logged.
 */
export function membersOrNone(read: () => string): string {
  try {
    return read();
  } catch (error) {
    if (error instanceof DecodeError) return '';
    throw error;
  }
}

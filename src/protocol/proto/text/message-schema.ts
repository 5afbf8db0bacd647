import type { DecodeError } from '../decode-error.js';
import {
  enumNames,
  type FieldName,
  type MessageField,
  type MessageName,
  messageTable,
  type ScalarKind,
  WireType,
} from '../message-table.js';
import { BinaryReader } from '../wire/reader.js';

/**
 * The type of a field. An enum is given as the list of its value names, indexed by number. A
 * message is given as a function that returns its schema.
 */
type FieldType = ScalarKind | readonly string[] | (() => MessageSchema);

/** Only one of the fields marked `oneof` is set. That field is shown even if its value is zero. */
type FieldRule = 'single' | 'repeated' | 'oneof';

export interface FieldSchema {
  /** The name in the .proto file. */
  readonly name: string;
  readonly number: number;
  readonly type: FieldType;
  readonly rule: FieldRule;
}

/**
 * The fields of a message, in the order of etcd's .proto file, which is also the order of its text
 * format.
 */
export interface MessageSchema {
  readonly fields: readonly FieldSchema[];
  readonly byNumber: ReadonlyMap<number, FieldSchema>;
}

/**
 * Numbers and enums are bigint. Strings are bytes, because etcd up to 3.6 accepts invalid UTF-8.
 */
export type FieldValue = bigint | boolean | Buffer | DecodedMessage;

/** A decoded message. */
export interface DecodedMessage {
  readonly schema: MessageSchema;
  /** Maps a field name to its values. Only a repeated field can have more than one value. */
  readonly values: Map<string, readonly FieldValue[]>;
  /** Encoded fields that the schema does not contain. */
  readonly unknown: readonly Buffer[];
}

/**
 * Returns the schema of a message type.
 * @param first fields that etcd declares before the others, although their numbers are higher
 */
export function messageSchema<Message extends MessageName>(
  message: Message,
  first: readonly FieldName<Message>[] = [],
): MessageSchema {
  const declared = messageTable(message).fields.map(fieldSchema);
  const isFirst = ({ name }: FieldSchema): boolean => first.some((each) => each === name);
  const fields = [...declared.filter(isFirst), ...declared.filter((field) => !isFirst(field))];
  return { fields, byNumber: new Map(fields.map((field) => [field.number, field])) };
}

function fieldSchema(field: MessageField): FieldSchema {
  const { name, number, isRepeated, oneof } = field;
  const rule = isRepeated ? 'repeated' : oneof === undefined ? 'single' : 'oneof';
  return { name, number, type: fieldType(field), rule };
}

function fieldType(field: MessageField): FieldType {
  if (field.kind === 'enum') return enumNames(field);
  if (field.kind !== 'message') return field.kind;
  // Created on first use, because a message can contain itself.
  let schema: MessageSchema | undefined;
  return () => (schema ??= messageSchema(field.type as MessageName));
}

/**
 * Decodes a message as strictly as etcd up to 3.6: a known field with the wrong wire type is an
 * error. This is how requests to the v2 store are distinguished from other requests.
 * @param maxFields maximum number of fields, including those of nested messages; default: no limit
 * @throws DecodeError
 */
export function decodeMessage(
  schema: MessageSchema,
  bytes: Uint8Array,
  maxFields = Number.POSITIVE_INFINITY,
): DecodedMessage {
  return decodeFields(schema, new BinaryReader(bytes), { fields: maxFields });
}

/** The number of fields that may still be decoded. */
interface Budget {
  fields: number;
}

function decodeFields(
  schema: MessageSchema,
  reader: BinaryReader,
  budget: Budget,
  length?: number,
): DecodedMessage {
  const outerEnd = reader.len;
  const end = reader.enter(length);
  const values = new Map<string, FieldValue[]>();
  const unknown: Buffer[] = [];
  while (reader.pos < end) {
    if (budget.fields-- <= 0) throw reader.fail('too many fields');
    const start = reader.pos;
    const tag = reader.tag();
    const field = schema.byNumber.get(tag >>> 3);
    if (field === undefined) {
      reader.skip(tag);
      unknown.push(reader.buf.subarray(start, reader.pos));
      continue;
    }
    const earlier = values.get(field.name) ?? [];
    const found = decodeValues(field, reader, budget, tag & 7, earlier);
    if (field.rule === 'oneof') {
      for (const { name, rule } of schema.fields) if (rule === 'oneof') values.delete(name);
    }
    values.set(field.name, found);
  }
  reader.leave(outerEnd);
  return { schema, values, unknown };
}

/**
 * Decodes one more occurrence of a field and returns all of the field's values so far. May change
 * `earlier`.
 */
function decodeValues(
  field: FieldSchema,
  reader: BinaryReader,
  budget: Budget,
  wireType: number,
  earlier: FieldValue[],
): FieldValue[] {
  const { type, rule } = field;
  const isNumber = isVarint(type);
  if (rule === 'repeated' && isNumber && wireType === WireType.LengthDelimited) {
    return earlier.concat(decodePacked(type, reader, budget));
  }
  if (wireType !== (isNumber ? WireType.Varint : WireType.LengthDelimited)) {
    throw wrongWireType(field, reader, wireType);
  }
  const value = decodeValue(type, reader, budget);
  if (rule !== 'repeated') return [value];
  earlier.push(value);
  return earlier;
}

function decodePacked(type: FieldType, reader: BinaryReader, budget: Budget): FieldValue[] {
  const end = reader.lengthPrefix() + reader.pos;
  const values: FieldValue[] = [];
  while (reader.pos < end) values.push(decodeValue(type, reader, budget));
  return values;
}

function decodeValue(type: FieldType, reader: BinaryReader, budget: Budget): FieldValue {
  if (typeof type === 'function')
    return decodeFields(type(), reader, budget, reader.lengthPrefix());
  switch (type) {
    case 'bool':
      return reader.bool();
    case 'uint64':
      return reader.uint64();
    case 'string':
    case 'bytes':
      return reader.bytes();
    default:
      return reader.int64();
  }
}

function isVarint(type: FieldType): boolean {
  return typeof type !== 'function' && type !== 'string' && type !== 'bytes';
}

function wrongWireType(field: FieldSchema, reader: BinaryReader, wireType: number): DecodeError {
  return reader.fail(`wrong wireType = ${wireType} for field ${field.name}`);
}

/** Returns the first value of a field, or undefined if it is missing. */
function firstValue(message: DecodedMessage, name: string): FieldValue | undefined {
  return message.values.get(name)?.[0];
}

/** Returns a message field, or undefined if it is missing. */
export function messageOf(message: DecodedMessage, name: string): DecodedMessage | undefined {
  const value = firstValue(message, name);
  return typeof value === 'object' && 'schema' in value ? value : undefined;
}

/** Returns a string or bytes field, empty if it is missing. */
export function bytesOf(message: DecodedMessage, name: string): Buffer {
  const value = firstValue(message, name);
  return Buffer.isBuffer(value) ? value : Buffer.alloc(0);
}

/** Returns a number field, 0 if it is missing. */
export function numberOf(message: DecodedMessage, name: string): bigint {
  const value = firstValue(message, name);
  return typeof value === 'bigint' ? value : 0n;
}

/** Returns whether a value is the default of its type. */
export function isZero(value: FieldValue): boolean {
  return value === 0n || value === false || (Buffer.isBuffer(value) && value.length === 0);
}

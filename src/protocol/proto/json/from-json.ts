import {
  enumNumber,
  type MessageField,
  type MessageTable,
  messageTable,
  WireType,
} from '../message-table.js';
import { MAX_MESSAGE_DEPTH } from '../wire/reader.js';
import { BinaryWriter } from '../wire/writer.js';
import { jsonBytes } from './json-bytes.js';
import { JsonError } from './json-error.js';
import { JsonTokens } from './json-tokens.js';

/**
 * Matches a number at the start of a text. Other text may follow if it cannot be part of the
 * number: `5 x` is read as 5.
 */
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([-+]?\d+))?(?![-+.\w])/;
/** Maximum accepted length of a number, in characters. The longest integer has 20 digits. */
const MAX_LENGTH = 400;
const MAX_DIGITS = 20;

type Value = boolean | bigint | number | string | Buffer | Message;

interface Message {
  readonly table: MessageTable;
  /** The values, indexed by {@link MessageField.index}. The value of a repeated field is an array. */
  readonly values: (Value | readonly Value[] | undefined)[];
}

/**
 * Encodes a message that is given as JSON. Field names may be spelled as in the .proto file or in
 * lowerCamelCase. Unknown fields and unknown names of enum values are ignored.
 * @param json one syntactically valid value, as returned by a {@link JsonValueSplitter}
 * @throws JsonError with the text of Go's protobuf library
 */
export function encodeJson(json: Buffer, table: MessageTable): Buffer {
  const tokens = new JsonTokens(json);
  tokens.next();
  const message = readMessage(tokens, table, 1);
  const writer = new BinaryWriter();
  writeMessage(writer, message);
  return writer.finish();
}

function readMessage(tokens: JsonTokens, table: MessageTable, depth: number): Message {
  if (depth > MAX_MESSAGE_DEPTH) throw new JsonError('proto: exceeded max recursion depth');
  if (!tokens.is('{')) throw tokens.unexpected();
  const values: Message['values'] = new Array(table.fields.length);
  const seen = new Set<MessageField | string>();
  for (tokens.next(); !tokens.is('}'); tokens.next()) {
    const { start, raw } = tokens;
    const field = table.withName(tokens.text);
    tokens.next();
    if (field === undefined) {
      tokens.skip();
      continue;
    }
    if (seen.has(field)) throw tokens.error(`duplicate field ${raw}`, start);
    seen.add(field);
    if (tokens.is('null')) continue;
    if (field.isRepeated) {
      values[field.index] = readList(tokens, field, depth);
      continue;
    }
    const { oneof } = field;
    if (oneof !== undefined) {
      if (seen.has(oneof)) {
        const text = `error parsing ${raw}, oneof ${table.name}.${oneof} is already set`;
        throw tokens.error(text, start);
      }
      seen.add(oneof);
    }
    values[field.index] = readValue(tokens, field, depth);
  }
  return { table, values };
}

function readList(tokens: JsonTokens, field: MessageField, depth: number): readonly Value[] {
  if (!tokens.is('[')) throw tokens.unexpected();
  const list: Value[] = [];
  for (tokens.next(); !tokens.is(']'); tokens.next()) {
    const value = readValue(tokens, field, depth);
    if (value !== undefined) list.push(value);
  }
  return list;
}

/** Returns undefined for an unknown name of an enum value. */
function readValue(tokens: JsonTokens, field: MessageField, depth: number): Value | undefined {
  const { kind } = field;
  if (kind === 'message') return readMessage(tokens, messageTable(field.type), depth + 1);
  if (kind === 'enum' && tokens.is('string')) return enumNumber(field, tokens.text);
  const value = readScalar(tokens, kind);
  if (value === undefined) {
    throw tokens.error(`invalid value for ${kind} field ${field.jsonName}: ${tokens.raw}`);
  }
  return value;
}

function readScalar(tokens: JsonTokens, kind: MessageField['kind']): Value | undefined {
  switch (kind) {
    case 'bool':
      if (tokens.is('true')) return true;
      return tokens.is('false') ? false : undefined;
    case 'string':
      return tokens.is('string') ? tokens.text : undefined;
    case 'bytes':
      return tokens.is('string') ? jsonBytes(tokens.text) : undefined;
    case 'enum': {
      const number = tokens.is('number') ? jsonInteger(tokens.raw) : undefined;
      return number === BigInt.asIntN(32, number ?? 0n) ? Number(number) : undefined;
    }
    default:
      if (tokens.is('number')) return jsonIntegerOf(kind, tokens.raw);
      return tokens.is('string') ? jsonIntegerOf(kind, tokens.text) : undefined;
  }
}

function writeMessage(writer: BinaryWriter, { table, values }: Message): void {
  for (const field of table.fields) {
    const value = values[field.index];
    if (value === undefined) continue;
    if (Array.isArray(value)) writeList(writer, field, value);
    else if (field.oneof !== undefined || !isZero(value as Value)) {
      writeField(writer, field, value as Value);
    }
  }
}

function writeList(writer: BinaryWriter, field: MessageField, list: readonly Value[]): void {
  if ((field.tag & 7) === WireType.LengthDelimited) {
    for (const value of list) writeField(writer, field, value);
  } else if (list.length > 0) {
    writer.uint32((field.number << 3) | WireType.LengthDelimited).fork();
    for (const value of list) writeValue(writer, field, value);
    writer.join();
  }
}

function writeField(writer: BinaryWriter, field: MessageField, value: Value): void {
  writer.uint32(field.tag);
  writeValue(writer, field, value);
}

function writeValue(writer: BinaryWriter, { kind }: MessageField, value: Value): void {
  if (typeof value === 'string') writer.string(value);
  else if (typeof value === 'boolean') writer.bool(value);
  else if (typeof value === 'number') writer.int32(value);
  else if (Buffer.isBuffer(value)) writer.bytes(value);
  else if (typeof value === 'object') {
    writer.fork();
    writeMessage(writer, value);
    writer.join();
  } else if (kind === 'uint32' || kind === 'uint64') writer.uint64(value);
  else writer.int64(value);
}

/** Whether a field outside a oneof is left out because it has its default value. */
function isZero(value: Value): boolean {
  if (Buffer.isBuffer(value)) return value.length === 0;
  return value === false || value === 0 || value === 0n || value === '';
}

/**
 * Returns the integer that a JSON number stands for: `5`, `5.0` and `50e-1` are 5. Returns undefined
 * if the number is not an integer or has more digits than 64 bits can hold.
 */
function jsonInteger(text: string): bigint | undefined {
  const match = text.length > MAX_LENGTH ? null : NUMBER.exec(text);
  if (match === null) return undefined;
  const [, sign, whole = '', fraction = '', exponent = '0'] = match;
  const all = (whole + fraction).replace(/^0+/, '');
  const digits = all.replace(/0+$/, '');
  if (digits === '') return 0n;
  const zeros = all.length - digits.length - fraction.length + Number(exponent);
  if (zeros < 0 || digits.length + zeros > MAX_DIGITS) return undefined;
  return BigInt(`${sign}${digits}${'0'.repeat(zeros)}`);
}

const LIMITS: Readonly<Record<string, readonly [bigint, bigint]>> = {
  int32: [-(1n << 31n), (1n << 31n) - 1n],
  int64: [-(1n << 63n), (1n << 63n) - 1n],
  uint32: [0n, (1n << 32n) - 1n],
  uint64: [0n, (1n << 64n) - 1n],
};

/** Like {@link jsonInteger}, but returns undefined if the integer does not fit into the type. */
function jsonIntegerOf(type: string, text: string): bigint | undefined {
  const value = jsonInteger(text);
  const [min, max] = LIMITS[type] ?? [0n, 0n];
  return value !== undefined && value >= min && value <= max ? value : undefined;
}

import { formatGoDuration } from '../../base/go-format.js';
import { readJson } from '../../base/json-value.js';
import { type PlainObject, type PlainValue, plainObject } from '../../base/plain-value.js';
import { type Field, fieldsOf } from './schema.js';
import { safeNumber, untypedValues } from './untyped-message.js';
import {
  type Damage,
  lastBytes,
  readFields,
  type WireFields,
  type WireValue,
} from './wire-fields.js';

/*
 * Decodes the protobuf of a built-in Kubernetes type into the JSON form that the API server would
 * return, with the field names of `schema.ts`. That file also explains the notation of a `shape`,
 * the type of a field.
 */

const DURATION_BITS = 64;
const NANOS_PER_MICRO = 1_000n;

/** Returns the JSON form of a value; null if it is not set. */
type Convert = (fields: WireFields) => PlainValue;

/**
 * The types whose JSON form is not an object with their fields. A time, for example, is a string.
 */
const SPECIAL_TYPES: ReadonlyMap<string, Convert> = new Map<string, Convert>([
  ['meta/v1.Time', (fields) => (fields.size === 0 ? null : `${time(fields)}Z`)],
  [
    'meta/v1.MicroTime',
    (fields) => (fields.size === 0 ? null : `${time(fields)}${micros(fields)}`),
  ],
  ['meta/v1.Duration', (fields) => formatGoDuration(integer(fields, 1))],
  ['resource.Quantity', (fields) => lastBytes(fields.get(1)).toString() || '0'],
  [
    'intstr.IntOrString',
    (fields) =>
      integer(fields, 1) === 0n ? Number(integer(fields, 2)) : lastBytes(fields.get(3)).toString(),
  ],
  ['runtime.RawExtension', embeddedJson],
  ['meta/v1.FieldsV1', embeddedJson],
]);

/** Maximum nesting depth of messages. A few types contain themselves. */
const MAX_DEPTH = 200;

/**
 * For each type of a top-level part, such as a pod's `spec`, the last one that was decoded. A history
 * decodes two versions of an object in a row, and most of their parts are the same. They then share
 * one result, which also makes their comparison quick.
 */
const lastParts = new Map<string, { readonly bytes: Buffer; readonly value: PlainObject }>();
const MAX_SHARED_BYTES = 64 * 1024;

const NO_VALUES: readonly WireValue[] = [];

/** The JSON form of an empty map value, keyed by the first character of the value's shape. */
const EMPTY_VALUES: Readonly<Record<string, PlainValue>> = { y: '', '<': [] };

/** Where the decoder reports what it cannot convert. */
export interface Reading {
  readonly damage: Damage;
  /** If set, this is called for each field that the schema lacks, and the field is left out. */
  readonly onUnknownField?: ((field: string) => void) | undefined;
}

/**
 * Converts a message to the JSON form that Kubernetes uses for its type. Unknown fields are
 * appended, with their field numbers as names, unless they are empty.
 */
export function typedMessage(type: string, message: Buffer, reading: Reading): PlainObject {
  return members(type, message, reading, MAX_DEPTH);
}

/** @param result the object that gets the members. Default: a new one. */
function members(
  type: string,
  message: Buffer,
  reading: Reading,
  depth: number,
  result: Record<string, PlainValue> = plainObject([]),
): PlainObject {
  const found = readFields(message, reading.damage);
  const fields = fieldsOf(type);
  let known = 0;
  for (const field of fields) {
    const values = found.get(field.number);
    if (values !== undefined) known++;
    if (field.name === '') {
      members(field.shape, lastBytes(values), reading, depth - 1, result);
      continue;
    }
    const value = fieldValue(field.shape, values ?? NO_VALUES, reading, depth);
    if (!isOmitted(field, value)) result[field.name] = value;
  }
  if (known === found.size) return result;
  for (const [number, value] of unknownMembers(found, fields)) {
    if (reading.onUnknownField === undefined) result[number] = value;
    else reading.onUnknownField(`field ${number} of ${type}`);
  }
  return result;
}

function unknownMembers(found: WireFields, fields: readonly Field[]): [string, PlainValue][] {
  const known = new Set(fields.map(({ number }) => number));
  return [...found]
    .filter(([number, values]) => !known.has(number) && !values.every(isEmpty))
    .map(([number, values]) => [String(number), untypedValues(values)]);
}

/**
 * Whether an unknown field can be left out. Kubernetes also writes the fields that are not set, so
 * the objects of an older release have an empty value for each field that has been removed since,
 * such as `clusterName`.
 */
function isEmpty(value: WireValue): boolean {
  return typeof value === 'bigint' ? value === 0n : value.length === 0;
}

/** Follows the rules of Go's JSON package for `omitempty` and `omitzero`. */
function isOmitted({ omitsEmpty, omitsZero, shape }: Field, value: PlainValue): boolean {
  if (omitsZero && value === null) return true;
  if (!omitsEmpty || (value !== null && value !== '' && value !== 0 && value !== false))
    return false;
  if (shape[0] === '*') return value === null;
  // A message is never empty, even if nothing in it is set.
  return isNullIfAbsent(shape) || !shape.includes('.');
}

/** Whether a shape is that of an optional value, a list or a map. */
function isNullIfAbsent(shape: string): boolean {
  const first = shape[0];
  return first === '*' || first === '[' || first === '{' || first === '<';
}

/** Returns the value of a field. An absent field has the zero value of its type. */
function fieldValue(
  shape: string,
  values: readonly WireValue[],
  reading: Reading,
  depth: number,
): PlainValue {
  if (values.length === 0 && isNullIfAbsent(shape)) return null;
  const inner = shape.slice(1);
  switch (shape[0]) {
    case '*':
      return fieldValue(inner, values, reading, depth);
    case '[':
      return values.map((value) => fieldValue(inner, [value], reading, depth));
    case '<': {
      const items = readFields(lastBytes(values), reading.damage).get(1) ?? [];
      return items.length === 0
        ? null
        : items.map((item) => fieldValue(inner, [item], reading, depth));
    }
    case '{':
      return mapValue(inner, values, reading, depth);
  }
  return shape.includes('.')
    ? messageValue(shape, lastBytes(values), reading, depth)
    : scalarValue(shape, values.at(-1));
}

function messageValue(type: string, message: Buffer, reading: Reading, depth: number): PlainValue {
  const special = specialValue(type, message, reading.damage);
  if (special !== undefined) return special;
  if (depth === 0) return message.toString('base64');
  const isShared =
    depth === MAX_DEPTH && message.length <= MAX_SHARED_BYTES && !reading.onUnknownField;
  const last = isShared ? lastParts.get(type) : undefined;
  if (last?.bytes.equals(message)) return last.value;
  const value = members(type, message, reading, depth - 1);
  if (isShared && reading.damage.text === undefined)
    lastParts.set(type, { bytes: Buffer.from(message), value });
  return value;
}

function mapValue(
  shape: string,
  entries: readonly WireValue[],
  reading: Reading,
  depth: number,
): PlainValue {
  const pairs = entries.map((entry): [string, PlainValue] => {
    const fields = readFields(lastBytes([entry]), reading.damage);
    const name = lastBytes(fields.get(1)).toString();
    const value = fieldValue(shape, fields.get(2) ?? [], reading, depth);
    return [name, value ?? EMPTY_VALUES[shape.charAt(0)] ?? null];
  });
  return plainObject(pairs.sort(([left], [right]) => (left < right ? -1 : 1)));
}

function scalarValue(shape: string, value: WireValue | undefined): PlainValue {
  const bytes = typeof value === 'object' ? value : undefined;
  const integer = typeof value === 'bigint' ? value : 0n;
  switch (shape) {
    case 's':
      return bytes?.toString() ?? '';
    case 'b':
      return integer !== 0n;
    case 'd':
      return bytes?.length === 8 ? bytes.readDoubleLE() : 0;
    case 'y':
      return bytes?.toString('base64') ?? null;
    default:
      return safeNumber(BigInt.asIntN(64, integer));
  }
}

/** Returns the JSON form of a message of a special type, or undefined for other types. */
function specialValue(type: string, message: Buffer, damage: Damage): PlainValue | undefined {
  return SPECIAL_TYPES.get(type)?.(readFields(message, damage));
}

function time(fields: WireFields): string {
  const date = new Date(Number(integer(fields, 1)) * 1000);
  return Number.isNaN(date.getTime())
    ? String(integer(fields, 1))
    : date.toISOString().slice(0, -5);
}

function micros(fields: WireFields): string {
  return `.${String(integer(fields, 2) / NANOS_PER_MICRO).padStart(6, '0')}Z`;
}

function embeddedJson(fields: WireFields): PlainValue {
  const bytes = fields.get(1)?.at(-1);
  if (!Buffer.isBuffer(bytes) || bytes.length === 0) return null;
  return readJson(bytes.toString())?.value ?? bytes.toString('base64');
}

function integer(fields: WireFields, number: number): bigint {
  const value = fields.get(number)?.at(-1);
  return typeof value === 'bigint' ? BigInt.asIntN(DURATION_BITS, value) : 0n;
}

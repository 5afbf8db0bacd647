import { formatGoDuration } from '../../base/go-format.js';
import { readJson } from '../../base/json-value.js';
import type { PlainValue } from '../../base/plain-value.js';
import { type Damage, readFields, type WireFields } from './wire-fields.js';

const DURATION_BITS = 64;
const NANOS_PER_MICRO = 1_000n;

/** Returns the JSON form of a value; null if it is not set. */
type Convert = (fields: WireFields) => PlainValue;

/** The types that have a JSON form of their own. */
const SPECIAL_TYPES: ReadonlyMap<string, Convert> = new Map<string, Convert>([
  ['meta/v1.Time', (fields) => (fields.size === 0 ? null : `${time(fields)}Z`)],
  [
    'meta/v1.MicroTime',
    (fields) => (fields.size === 0 ? null : `${time(fields)}${micros(fields)}`),
  ],
  ['meta/v1.Duration', (fields) => formatGoDuration(integer(fields, 1))],
  ['resource.Quantity', (fields) => text(fields, 1) || '0'],
  [
    'intstr.IntOrString',
    (fields) => (integer(fields, 1) === 0n ? Number(integer(fields, 2)) : text(fields, 3)),
  ],
  ['runtime.RawExtension', embeddedJson],
  ['meta/v1.FieldsV1', embeddedJson],
]);

/** Returns the JSON form of a message of a special type, or undefined for other types. */
export function specialValue(
  type: string,
  message: Buffer,
  damage: Damage,
): PlainValue | undefined {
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

function text(fields: WireFields, number: number): string {
  const value = fields.get(number)?.at(-1);
  return Buffer.isBuffer(value) ? value.toString() : '';
}

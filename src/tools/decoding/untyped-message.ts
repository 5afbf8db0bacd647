import { isUtf8 } from 'node:buffer';
import { isPrintable } from '../../base/go-format.js';
import { type PlainObject, type PlainValue, plainObject } from '../../base/plain-value.js';
import { Damage, readFields, type WireFields, type WireValue } from './wire-fields.js';

/*
 * The fallback for protobuf that the schema does not cover, such as a kind or a field from a newer
 * Kubernetes. Like `protoc --decode_raw`, it shows field numbers in place of names and guesses the
 * types.
 */

/** Maximum nesting depth that is shown. Deeper messages are shown as bytes. */
const MAX_DEPTH = 50;

/** Converts a message of an unknown type to an object whose keys are the field numbers. */
export function untypedMessage(message: Buffer, damage: Damage): PlainObject {
  return byNumber(readFields(message, damage), MAX_DEPTH);
}

/** Shows the values of an unknown field: one value, or a list if there are several. */
export function untypedValues(values: readonly WireValue[], depth: number = MAX_DEPTH): PlainValue {
  const shown = values.map((value) => untypedValue(value, depth));
  return shown.length === 1 ? (shown[0] ?? null) : shown;
}

function byNumber(fields: WireFields, depth: number): PlainObject {
  return plainObject(
    [...fields].map(([number, values]) => [String(number), untypedValues(values, depth - 1)]),
  );
}

/** Bytes are shown as text if possible, otherwise as a nested message, otherwise in base64. */
function untypedValue(value: WireValue, depth: number): PlainValue {
  if (typeof value === 'bigint') return safeNumber(BigInt.asIntN(64, value));
  if (value.length === 0) return '';
  const text = isUtf8(value) ? value.toString() : undefined;
  if (text?.split(/[\n\r\t]/).every(isPrintable)) return text;
  if (depth > 0) {
    const damage = new Damage(value);
    const fields = readFields(value, damage);
    if (damage.text === undefined) return byNumber(fields, depth);
  }
  return value.toString('base64');
}

/** Converts a bigint to a number if no precision is lost; otherwise returns the bigint. */
export function safeNumber(value: bigint): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : value;
}

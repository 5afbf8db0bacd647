import { EMPTY_BYTES } from '../../base/bytes.js';
import { parseGoDuration } from '../../base/go-format.js';
import {
  isPlainList,
  isPlainObject,
  isSameValue,
  type PlainObject,
  type PlainValue,
  plainJson,
} from '../../base/plain-value.js';
import { shownText } from '../../base/shown-key.js';
import { ToolError } from '../../base/tool-error.js';
import { BinaryWriter } from '../../protocol/proto/wire/writer.js';
import { decodeValue } from './decode-value.js';
import { fieldsOf, typeOfKind } from './schema.js';
import { typedMessage } from './typed-message.js';
import { Damage, lastBytes, readFields, type WireValue } from './wire-fields.js';

/*
 * Encodes the JSON form of a Kubernetes object as protobuf, for `edit` and for the restores that
 * change an object. It is the reverse of `typed-message.ts`.
 *
 * Every field that equals the stored version keeps its stored bytes, so an edit changes nothing but
 * the edited fields. Every changed field is checked against its type, because an API server that
 * cannot decode one object fails all lists of that resource.
 *
 * A `shape` is the type of a field, in the notation that `schema.ts` explains.
 */

const [VARINT, FIXED_64, DELIMITED] = [0, 1, 2];
/**
 * The schema does not say whether an integer has 32 or 64 bits, and Go would silently truncate one
 * that is too large. So only integers that fit into 32 bits are accepted.
 */
const MAX_INTEGER = 2 ** 31 - 1;
const TIME = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d:\d\d(?:\.(\d{1,6}))?Z$/;
const QUANTITY = /^[+-]?(\d+\.?\d*|\.\d+)([KMGTPE]i|[numkMGTPE]|[eE][+-]?\d{1,2})?$/;
const BASE64 = /^[A-Za-z0-9+/]*={0,2}$/;

/** Length of `k8s\0`, which precedes the envelope of an object that is stored as protobuf. */
const MAGIC_BYTES = 4;
/** The number of the field `raw`, which holds the object in the envelope (`runtime.Unknown`). */
const RAW = 2;

/** A field's number and values, and whether they are doubles. */
type WireField = readonly [number: number, values: readonly WireValue[], isDouble?: boolean];

/** What a field has in the stored object: its JSON form, and its raw protobuf values. */
interface Stored {
  readonly value: PlainValue | undefined;
  readonly wire: readonly WireValue[];
}

const NOTHING: Stored = { value: undefined, wire: [] };

/**
 * Encodes an object in the same format, JSON or protobuf, as a stored version of it. In place of
 * CBOR it writes JSON, which API servers also read.
 * @param stored the stored version, decrypted
 * @param other a second stored version, for an `object` that combines two, such as an earlier
 *   `spec` with the present `status`. A top-level field that is equal in `object` and `other` is
 *   copied from the bytes of `other`, which preserves the fields in it that our schema lacks.
 * @throws ToolError that names an invalid field
 */
export function encodeObject(object: PlainObject, stored: Buffer, other?: Buffer): Buffer {
  const json = Buffer.from(`${plainJson(object)}\n`);
  const { storage, apiVersion = '', kind = '' } = decodeValue(EMPTY_BYTES, stored) ?? {};
  if (storage === 'cbor' || stored[0] === json[0]) return json;
  const envelopeOf = (value: Buffer) => readFields(value.subarray(MAGIC_BYTES), new Damage(value));
  const wrapped = (raw: Buffer): Buffer =>
    Buffer.concat([
      stored.subarray(0, MAGIC_BYTES),
      encodeFields([...new Map(envelopeOf(stored)).set(RAW, [raw])]),
    ]);
  // An object may also be stored as JSON inside the protobuf envelope.
  if (storage === 'json') return wrapped(json);
  const membersOf = (value: Buffer) =>
    readFields(lastBytes(envelopeOf(value).get(RAW)), new Damage(value));
  const [type = '', members] = [typeOfKind(apiVersion, kind), new Map(membersOf(stored))];
  const second = other && decodeValue(EMPTY_BYTES, other, { showSecrets: true });
  if (other && second?.storage === 'protobuf' && second.apiVersion === apiVersion) {
    for (const { name, number } of fieldsOf(type)) {
      if (name !== '' && isSameValue(object[name], second.object[name]))
        members.set(number, membersOf(other).get(number) ?? []);
    }
  }
  const { apiVersion: _, kind: __, ...body } = object;
  return wrapped(encodeMessage(type, body, encodeFields([...members])));
}

/**
 * Encodes the JSON form of a message.
 * @param stored the message before the edit. Its unknown fields are kept if the object still has
 *   them.
 * @throws ToolError that names an invalid field
 */
export function encodeMessage(type: string, object: PlainValue, stored: Buffer, path = ''): Buffer {
  if (!isPlainObject(object)) throw invalid(path, 'a mapping');
  const known = namesOf(type);
  const others = Object.keys(object).filter((name) => !known.includes(name));
  const damage = new Damage(stored);
  const before = others.length === 0 ? {} : typedMessage(type, stored, { damage });
  const unknown = others.find((name) => !isSameValue(object[name], before[name]));
  if (unknown !== undefined) {
    throw new ToolError('invalid-input', `unknown field ${shownText(pathOf(path, unknown))}`);
  }
  return encodeMembers(type, object, stored, path);
}

function encodeFields(fields: readonly WireField[]): Buffer {
  const writer = new BinaryWriter();
  for (const [number, values, isDouble] of fields.toSorted(([a], [b]) => a - b)) {
    for (const value of values) {
      if (typeof value === 'bigint') writer.uint32((number << 3) | VARINT).uint64(value);
      else if (isDouble) writer.uint32((number << 3) | FIXED_64).double(value.readDoubleLE());
      else writer.uint32((number << 3) | DELIMITED).bytes(value);
    }
  }
  return writer.finish();
}

/** Returns the JSON names of a type's fields, including those of inlined messages. */
function namesOf(type: string): string[] {
  return fieldsOf(type).flatMap(({ name, shape }) => (name === '' ? namesOf(shape) : name));
}

function encodeMembers(type: string, object: PlainObject, stored: Buffer, path: string): Buffer {
  const damage = new Damage(stored);
  const wires = readFields(stored, damage);
  const before = typedMessage(type, stored, { damage });
  const isKnown = (number: number) => fieldsOf(type).some((field) => field.number === number);
  return encodeFields([
    ...[...wires].filter(([number]) => !isKnown(number) && Object.hasOwn(object, number)),
    ...fieldsOf(type).map(({ name, number, shape }): WireField => {
      const wire = wires.get(number) ?? [];
      if (name === '') return [number, [encodeMembers(shape, object, lastBytes(wire), path)]];
      const old = { value: before[name], wire };
      const values = encodeValue(shape, object[name], old, pathOf(path, name));
      return [number, values, /^[*[]*d$/.test(shape)];
    }),
  ]);
}

function encodeValue(
  shape: string,
  value: PlainValue | undefined,
  stored: Stored,
  path: string,
): readonly WireValue[] {
  if (isSameValue(value, stored.value)) return stored.wire;
  if (value === undefined || value === null) return [];
  const inner = shape.slice(1);
  switch (shape[0]) {
    case '*':
      return encodeValue(inner, value, stored, path);
    case '[':
      return encodeList(inner, value, stored, path);
    case '<':
      return [encodeFields([[1, encodeList(inner, value, NOTHING, path)]])];
    case '{':
      return encodeMap(inner, value, stored, path);
  }
  if (!shape.includes('.')) return [encodeScalar(shape, value, path)];
  const special = encodeSpecial(shape, value, path);
  return [
    special ? encodeFields(special) : encodeMessage(shape, value, lastBytes(stored.wire), path),
  ];
}

function encodeList(shape: string, list: PlainValue, stored: Stored, path: string): WireValue[] {
  if (!isPlainList(list)) throw invalid(path, 'a list');
  const before = isPlainList(stored.value) ? stored.value : [];
  return list.flatMap((item, index) => {
    // If an item has only moved, its stored bytes are taken from its old position.
    const equal = isSameValue(before[index], item)
      ? -1
      : before.findIndex((old) => isSameValue(old, item));
    const at = equal < 0 ? index : equal;
    const old = { value: before[at], wire: stored.wire.slice(at, at + 1) };
    const values = encodeValue(shape, item, old, `${path}[${index}]`);
    if (values.length === 0) throw invalid(`${path}[${index}]`, 'set');
    return values;
  });
}

function encodeMap(shape: string, map: PlainValue, stored: Stored, path: string): WireValue[] {
  if (!isPlainObject(map)) throw invalid(path, 'a mapping');
  const before = isPlainObject(stored.value) ? stored.value : {};
  const wires = new Map(
    stored.wire.map((entry) => {
      const bytes = lastBytes([entry]);
      const fields = readFields(bytes, new Damage(bytes));
      return [lastBytes(fields.get(1)).toString(), fields.get(2) ?? []] as const;
    }),
  );
  return Object.keys(map)
    .sort()
    .map((name) => {
      const wire = wires.get(name);
      const old = wire === undefined ? NOTHING : { value: before[name], wire };
      const isKept = isSameValue(map[name], old.value);
      if (map[name] === null && !isKept) throw invalid(pathOf(path, name), 'set');
      const values = encodeValue(shape, map[name], old, pathOf(path, name));
      return encodeFields([
        [1, [Buffer.from(name)]],
        [2, values, shape === 'd'],
      ]);
    });
}

function encodeScalar(shape: string, value: PlainValue, path: string): WireValue {
  switch (shape) {
    case 's':
      if (typeof value === 'string') return Buffer.from(value);
      throw invalid(path, 'a string; put it in quotes');
    case 'b':
      if (typeof value === 'boolean') return BigInt(value);
      throw invalid(path, 'true or false');
    case 'y': {
      const text = typeof value === 'string' ? value.replace(/\r?\n/g, '') : '-';
      if (BASE64.test(text) && text.length % 4 === 0) return Buffer.from(text, 'base64');
      throw invalid(path, 'in base64');
    }
    case 'd':
      if (typeof value === 'number') return new BinaryWriter().double(value).finish();
      throw invalid(path, 'a number');
    default:
      if (typeof value === 'number' && Number.isInteger(value) && Math.abs(value) <= MAX_INTEGER) {
        return BigInt.asUintN(64, BigInt(value));
      }
      throw invalid(path, `an integer of at most ${MAX_INTEGER}`);
  }
}

/**
 * Encodes the types whose JSON form is not an object with their fields, such as a time, which is a
 * string. Returns undefined for all other types.
 */
function encodeSpecial(type: string, value: PlainValue, path: string): WireField[] | undefined {
  const text = typeof value === 'string' ? value : '';
  switch (type) {
    case 'meta/v1.Time':
    case 'meta/v1.MicroTime': {
      const [, day = '', fraction = ''] = TIME.exec(text) ?? [];
      const millis = Date.parse(text);
      // Date.parse takes the 30th of February for a day in March.
      if (day === '' || !new Date(millis).toJSON()?.startsWith(day)) {
        throw invalid(path, 'a time such as "2026-01-31T12:00:00Z"');
      }
      const nanos = type === 'meta/v1.Time' ? 0n : BigInt(fraction.padEnd(9, '0'));
      return [
        [1, [BigInt.asUintN(64, BigInt(Math.floor(millis / 1000)))]],
        [2, [nanos]],
      ];
    }
    case 'meta/v1.Duration':
      try {
        return [[1, [BigInt.asUintN(64, BigInt(Math.round(parseGoDuration(text))))]]];
      } catch {
        throw invalid(path, 'a duration such as 1m30s');
      }
    case 'resource.Quantity': {
      const quantity = typeof value === 'number' ? String(value) : text;
      if (QUANTITY.test(quantity)) return [[1, [Buffer.from(quantity)]]];
      throw invalid(path, 'a quantity such as 500m or 2Gi');
    }
    case 'intstr.IntOrString':
      return [
        [1, [BigInt(typeof value === 'string')]],
        [2, [typeof value === 'string' ? 0n : encodeScalar('i', value, path)]],
        [3, [Buffer.from(text)]],
      ];
    case 'runtime.RawExtension':
    case 'meta/v1.FieldsV1':
      if (isPlainObject(value)) return [[1, [Buffer.from(plainJson(value))]]];
      throw invalid(path, 'a mapping');
  }
  return undefined;
}

function pathOf(parent: string, name: string): string {
  return parent === '' ? name : `${parent}.${name}`;
}

function invalid(path: string, wanted: string): ToolError {
  return new ToolError('invalid-input', `${shownText(path)} must be ${wanted}`);
}

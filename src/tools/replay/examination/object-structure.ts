import { startsWith } from '../../../base/bytes.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { BinaryReader } from '../../../protocol/proto/wire/reader.js';
import { fieldsOf, typeOfKind } from '../../decoding/schema.js';

/*
 * A quick check of Kubernetes objects for `suspect-values.ts`, which looks at every value of a
 * database. Damage to a protobuf message nearly always breaks the lengths of its nested messages,
 * and these can be checked without decoding anything.
 */

const PROTOBUF_MAGIC = Buffer.from('k8s\0');
const LENGTH_DELIMITED = 2;

/**
 * For one type of message: the numbers of the fields that are messages too, with their own
 * structures.
 */
type Structure = Map<number, Structure>;

const structures = new Map<string, Structure>();

/**
 * Whether a value is a built-in Kubernetes object in protobuf whose messages all end where they
 * should. This builds nothing, and so takes a small part of the time that decoding would.
 */
export function isWellFormedObject(value: Buffer): boolean {
  if (!startsWith(value, PROTOBUF_MAGIC)) return false;
  try {
    const [meta, raw] = firstTwoFields(value.subarray(PROTOBUF_MAGIC.length));
    const [apiVersion, kind] = meta === undefined ? [] : firstTwoFields(meta);
    const type = typeOfKind(`${apiVersion}`, `${kind}`);
    if (type === undefined || raw === undefined) return false;
    walk(new BinaryReader(raw), structureOf(type));
    return true;
  } catch (error) {
    if (error instanceof DecodeError) return false;
    throw error;
  }
}

/** @throws DecodeError */
function firstTwoFields(message: Buffer): (Buffer | undefined)[] {
  const reader = new BinaryReader(message);
  const fields: (Buffer | undefined)[] = [undefined, undefined];
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    if (tag >>> 3 <= 2 && (tag & 7) === LENGTH_DELIMITED) fields[(tag >>> 3) - 1] = reader.bytes();
    else reader.skip(tag);
  }
  return fields;
}

/** @throws DecodeError */
function walk(reader: BinaryReader, structure: Structure): void {
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const inner = (tag & 7) === LENGTH_DELIMITED ? structure.get(tag >>> 3) : undefined;
    if (inner === undefined) {
      reader.skip(tag);
      continue;
    }
    const outerEnd = reader.len;
    reader.enter(reader.lengthPrefix());
    walk(reader, inner);
    reader.leave(outerEnd);
  }
}

function structureOf(type: string): Structure {
  const known = structures.get(type);
  if (known !== undefined) return known;
  const structure: Structure = new Map();
  structures.set(type, structure);
  for (const { number, shape } of fieldsOf(type)) {
    const inner = structureOfShape(shape);
    if (inner !== undefined) structure.set(number, inner);
  }
  return structure;
}

/**
 * Returns the structure of a field's type, or undefined if that is no message. A shape is a type as
 * the schema writes it: a name, after prefixes for an optional value (`*`), a list (`[`), a map
 * (`{`) or a list that is wrapped in a message (`<`). Only names of messages have a dot.
 */
function structureOfShape(shape: string): Structure | undefined {
  const prefix = shape.charAt(0);
  if (!'*[{<'.includes(prefix)) return shape.includes('.') ? structureOf(shape) : undefined;
  const inner = structureOfShape(shape.slice(1));
  if (prefix === '*' || prefix === '[') return inner;
  // An entry of a map has its value in field 2, and a wrapped list its items in field 1.
  return new Map(inner === undefined ? [] : [[prefix === '{' ? 2 : 1, inner]]);
}

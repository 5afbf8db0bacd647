import { SCHEMA } from './gen/schema.js';

/*
 * The protobuf schema of Kubernetes' built-in types, which gives names and types to the numbered
 * fields of a stored object. `scripts/kubernetes` generates it as compact text (`gen/schema.ts`),
 * and this file parses the parts that are asked for.
 */

/** A field of a type that Kubernetes stores. */
export interface Field {
  /**
   * The name in JSON; empty if the fields of this message are inlined into the enclosing object.
   */
  readonly name: string;
  readonly number: number;
  /** Whether an empty value is left out in JSON. */
  readonly omitsEmpty: boolean;
  /** Whether an unset time is left out in JSON. */
  readonly omitsZero: boolean;
  /**
   * The type, written as zero or more container prefixes and then a base type. The prefixes are `*`
   * (optional value), `[` (list), `{` (map with string keys) and `<` (list wrapped in a message).
   * The base type is `s` (string), `i` (integer), `b` (boolean), `d` (number), `y` (bytes), or the
   * name of a message type.
   */
  readonly shape: string;
}

/** The generated schema. The fields of a type are parsed when they are first needed. */
interface Schema {
  /** Maps a type name to the unparsed line that lists its fields. */
  readonly lines: ReadonlyMap<string, string>;
  /** Maps an API version and kind, such as `apps/v1 Deployment`, to the type name. */
  readonly kinds: ReadonlyMap<string, string>;
}

/** The type of OpenShift's own kinds. Only the field that all objects begin with is known. */
export const METADATA_ONLY = 'openshift.Object';

let schema: Schema | undefined;
let names: string | undefined;
const parsed = new Map<string, readonly Field[]>();

/** Returns the type of a kind, or undefined if it is not built in. */
export function typeOfKind(apiVersion: string, kind: string): string | undefined {
  schema ??= readSchema();
  const fallback = apiVersion.includes('.openshift.io/') ? METADATA_ONLY : undefined;
  return schema.kinds.get(`${apiVersion} ${kind}`) ?? fallback;
}

/** Returns the fields of a message type in the order of their declaration. */
export function fieldsOf(type: string): readonly Field[] {
  let fields = parsed.get(type);
  if (fields === undefined) {
    schema ??= readSchema();
    fields = (schema.lines.get(type) ?? '').split(' ').filter(Boolean).map(parseField);
    parsed.set(type, fields);
  }
  return fields;
}

/** Returns the names of the fields of all types, with spaces between them. */
export function fieldNames(): string {
  names ??= [...new Set(SCHEMA.match(/ [^ #\n]+(?=#)/g))].join('');
  return names;
}

/**
 * Indexes the lines of the schema. A line defines either a kind (`=apps/v1 Deployment TYPE`) or a
 * type (`TYPE FIELD FIELD…`).
 */
function readSchema(): Schema {
  const lines = new Map([[METADATA_ONLY, 'metadata#1?meta/v1.ObjectMeta']]);
  const kinds = new Map<string, string>();
  for (const line of SCHEMA.split('\n')) {
    const isKind = line.startsWith('=');
    const space = isKind ? line.lastIndexOf(' ') : line.indexOf(' ');
    if (isKind) kinds.set(line.slice(1, space), line.slice(space + 1));
    else if (space > 0) lines.set(line.slice(0, space), line.slice(space + 1));
  }
  return { lines, kinds };
}

/** Parses a field such as `nodeName#10?s`. `?` sets `omitsEmpty`, and `!` sets `omitsZero`. */
function parseField(text: string): Field {
  const [, name = '', number = '', omitted = '', shape = ''] =
    /^([^#]*)#(\d+)([?!]*)(.+)$/.exec(text) ?? [];
  return {
    name,
    number: Number(number),
    omitsEmpty: omitted.includes('?'),
    omitsZero: omitted.includes('!'),
    shape,
  };
}

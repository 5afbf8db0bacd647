import { ENUM_VALUES, type FieldRow, MESSAGE_FIELDS } from '../gen/json-tables.js';

export type ScalarKind = 'bool' | 'bytes' | 'int32' | 'int64' | 'string' | 'uint32' | 'uint64';

/** One field of a message, with its names in JSON. */
export interface JsonField {
  /** Position of the field in the declaration of its message. */
  readonly index: number;
  readonly number: number;
  /** The name in the .proto file, which etcd uses in its output. */
  readonly name: string;
  /** The lowerCamelCase name, which is accepted, too. */
  readonly jsonName: string;
  /** The text that precedes the field's value in a JSON object: `"name":`. */
  readonly label: string;
  readonly kind: ScalarKind | 'enum' | 'message';
  /** Full type name for a message or enum field. For other fields, it equals `kind`. */
  readonly type: string;
  readonly isRepeated: boolean;
  /** Name of the oneof that contains the field. */
  readonly oneof: string | undefined;
}

/** The fields of a message type. */
export class MessageTable {
  /** Full name, for example `etcdserverpb.RangeRequest`. */
  readonly name: string;
  readonly fields: readonly JsonField[];
  readonly #byNumber = new Map<number, JsonField>();
  readonly #byName = new Map<string, JsonField>();

  constructor(name: string, rows: readonly FieldRow[]) {
    this.name = name;
    this.fields = rows.map(fieldOf);
    for (const field of this.fields) {
      this.#byNumber.set(field.number, field);
      this.#byName.set(field.name, field);
      this.#byName.set(field.jsonName, field);
    }
  }

  withNumber(number: number): JsonField | undefined {
    return this.#byNumber.get(number);
  }

  /** Finds a field by either of its names. */
  withName(name: string): JsonField | undefined {
    return this.#byName.get(name);
  }
}

function fieldOf([number, name, type, group]: FieldRow, index: number): JsonField {
  const jsonName = name.replace(/_+(.?)/g, (_match, next: string) => next.toUpperCase());
  const kind = type in MESSAGE_FIELDS ? 'message' : type in ENUM_VALUES ? 'enum' : type;
  return {
    index,
    number,
    name,
    jsonName,
    label: `"${name}":`,
    kind: kind as JsonField['kind'],
    type,
    isRepeated: group === 'repeated',
    oneof: group === 'repeated' ? undefined : group,
  };
}

const tables = new Map<string, MessageTable>();

/** Returns the table of a message type. The table is created on first use. */
export function messageTable(name: string): MessageTable {
  let table = tables.get(name);
  if (table === undefined) {
    const rows = MESSAGE_FIELDS[name];
    if (rows === undefined) throw new Error(`no JSON form of ${name}`);
    table = new MessageTable(name, rows);
    tables.set(name, table);
  }
  return table;
}

/** Returns the number of an enum value, or undefined if the enum has no such name. */
export function enumNumber({ type }: JsonField, name: string): number | undefined {
  const values = ENUM_VALUES[type] ?? {};
  return Object.hasOwn(values, name) ? values[name] : undefined;
}

const enumNames = new Map<string, ReadonlyMap<number, string>>();

/** Returns the name of an enum value, or undefined if the enum has no such number. */
export function enumName({ type }: JsonField, number: number): string | undefined {
  let names = enumNames.get(type);
  if (names === undefined) {
    names = new Map(Object.entries(ENUM_VALUES[type] ?? {}).map(([name, value]) => [value, name]));
    enumNames.set(type, names);
  }
  return names.get(number);
}

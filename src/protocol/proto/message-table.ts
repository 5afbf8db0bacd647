import { ENUM_VALUES, type FieldRow, MESSAGE_FIELDS } from './gen/field-tables.js';

/** The full name of a message type. */
export type MessageName = keyof typeof MESSAGE_FIELDS;
/** The name of a field of a message type, as in the .proto file. */
export type FieldName<Message extends MessageName> = (typeof MESSAGE_FIELDS)[Message][number][1];

const ROWS: Readonly<Record<string, readonly FieldRow[]>> = MESSAGE_FIELDS;

export const WireType = { Varint: 0, LengthDelimited: 2 } as const;

export type ScalarKind = 'bool' | 'bytes' | 'int32' | 'int64' | 'string' | 'uint32' | 'uint64';

/** One field of a message, as the .proto file declares it, with its names in JSON. */
export interface MessageField {
  /** Position of the field in the declaration of its message. */
  readonly index: number;
  readonly number: number;
  /** Number and wire type, as encoded before a single value. */
  readonly tag: number;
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
  readonly fields: readonly MessageField[];
  readonly #byNumber = new Map<number, MessageField>();
  readonly #byName = new Map<string, MessageField>();

  constructor(name: string, rows: readonly FieldRow[]) {
    this.name = name;
    this.fields = rows.map(fieldOfRow);
    for (const field of this.fields) {
      this.#byNumber.set(field.number, field);
      this.#byName.set(field.name, field);
      this.#byName.set(field.jsonName, field);
    }
  }

  withNumber(number: number): MessageField | undefined {
    return this.#byNumber.get(number);
  }

  /** Finds a field by either of its names. */
  withName(name: string): MessageField | undefined {
    return this.#byName.get(name);
  }
}

function fieldOfRow([number, name, type, group]: FieldRow, index: number): MessageField {
  const jsonName = name.replace(/_+(.?)/g, (_match, next: string) => next.toUpperCase());
  const kind = type in ROWS ? 'message' : type in ENUM_VALUES ? 'enum' : type;
  const hasLength = kind === 'bytes' || kind === 'string' || kind === 'message';
  return {
    index,
    number,
    tag: (number << 3) | (hasLength ? WireType.LengthDelimited : WireType.Varint),
    name,
    jsonName,
    label: `"${name}":`,
    kind: kind as MessageField['kind'],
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
    const rows = ROWS[name];
    if (rows === undefined) throw new Error(`no message type ${name}`);
    table = new MessageTable(name, rows);
    tables.set(name, table);
  }
  return table;
}

/** Returns a field by its name. Code that runs for each request keeps the result in a constant. */
export function fieldOf<Message extends MessageName>(
  message: Message,
  name: FieldName<Message>,
): MessageField {
  const field = messageTable(message).withName(name);
  if (field === undefined) throw new Error(`no field ${name} in ${message}`);
  return field;
}

/** Returns the number of an enum value, or undefined if the enum has no such name. */
export function enumNumber({ type }: MessageField, name: string): number | undefined {
  const values = ENUM_VALUES[type] ?? {};
  return Object.hasOwn(values, name) ? values[name] : undefined;
}

const namesByEnum = new Map<string, readonly string[]>();

/** Returns the names of the values of an enum field, indexed by their numbers. */
export function enumNames({ type }: MessageField): readonly string[] {
  const known = namesByEnum.get(type);
  if (known !== undefined) return known;
  const names: string[] = [];
  for (const [name, number] of Object.entries(ENUM_VALUES[type] ?? {})) names[number] = name;
  namesByEnum.set(type, names);
  return names;
}

import { BinaryReader } from '../../src/protocol/proto/wire/reader.js';

/** The fields of a protobuf message, by number. */
export interface Fields {
  has(field: number): boolean;
  /** All values of a length-delimited field. */
  bytes(field: number): Buffer[];
  text(field: number): string;
  number(field: number): number;
  /** The values of a repeated number field in packed encoding. */
  packed(field: number): number[];
}

/** Reads the fields of a message without knowledge of its type. */
export function fields(message: Buffer): Fields {
  const found: { readonly field: number; readonly value: Buffer | number }[] = [];
  const reader = new BinaryReader(message);
  while (reader.pos < reader.len) {
    const tag = reader.tag();
    const field = tag >>> 3;
    if ((tag & 7) === 2) found.push({ field, value: Buffer.from(reader.bytes()) });
    else if ((tag & 7) === 0) found.push({ field, value: Number(reader.int64()) });
    else reader.skip(tag);
  }
  const values = (field: number) => found.filter((entry) => entry.field === field);
  const bytes = (field: number): Buffer[] =>
    values(field).flatMap(({ value }) => (typeof value === 'number' ? [] : [value]));
  return {
    has: (field) => values(field).length > 0,
    bytes,
    text: (field) => bytes(field)[0]?.toString() ?? '',
    packed: (field) => {
      const numbers: number[] = [];
      const list = new BinaryReader(bytes(field)[0] ?? Buffer.alloc(0));
      while (list.pos < list.len) numbers.push(Number(list.int64()));
      return numbers;
    },
    number: (field) => Number(values(field)[0]?.value ?? 0),
  };
}

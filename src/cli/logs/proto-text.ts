import { quoteGo } from '../../base/go-format.js';
import {
  type DecodedMessage,
  type FieldSchema,
  type FieldValue,
  isZero,
} from '../../protocol/proto/text/message-schema.js';
import { quoteOctal } from '../../protocol/proto/text/quote.js';
import { BinaryReader } from '../../protocol/proto/wire/reader.js';

/**
 * Formats a message as text like etcd up to 3.6: `header:<ID:75 > put:<key:"foo" value:"bar" > `.
 * Every field is followed by a space, including the last one.
 */
export function protoText(message: DecodedMessage): string {
  let text = '';
  for (const field of message.schema.fields) {
    for (const value of message.values.get(field.name) ?? []) {
      if (field.rule === 'single' && isZero(value)) continue;
      text += `${field.name}:${valueText(field, value)} `;
    }
  }
  return text + message.unknown.map(unknownText).join('');
}

function valueText({ type }: FieldSchema, value: FieldValue): string {
  if (Buffer.isBuffer(value)) return quoteOctal(value);
  if (typeof value === 'object') return `<${protoText(value)}>`;
  if (typeof value === 'bigint' && Array.isArray(type)) return type[Number(value)] ?? `${value}`;
  return String(value);
}

/** Formats an unknown field from a later etcd release, using the field number as its name. */
function unknownText(field: Buffer): string {
  const reader = new BinaryReader(field);
  const tag = reader.tag();
  const number = tag >>> 3;
  switch (tag & 7) {
    case 0:
      return `${number}:${reader.uint64()} `;
    case 2:
      return `${number}:${quoteGo(reader.bytes())} `;
    default:
      return `${number}:${quoteGo(field.subarray(reader.pos))} `;
  }
}

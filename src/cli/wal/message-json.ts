import { isUtf8 } from 'node:buffer';
import { goJson } from '../../base/go-json.js';
import {
  type DecodedMessage,
  type FieldSchema,
  type FieldValue,
  isZero,
} from '../../protocol/proto/text/message-schema.js';
import { REMOVED } from '../../tools/wal/decode-entry.js';
import { JsonObject, jsonArray, jsonBytes } from '../output/go-json.js';

/** Fields that hold keys, which are usually readable text. */
const KEY_FIELDS: ReadonlySet<string> = new Set(['key', 'range_end']);

/**
 * Formats a message as JSON with the field names from the .proto files. Zero values are omitted,
 * enums are written by name, and bytes are written in base64, as in etcdctl. If a key is readable,
 * `key_text` has its text. The hashes of passwords are removed.
 */
export function messageJson(message: DecodedMessage): string {
  const json = new JsonObject();
  for (const field of message.schema.fields) {
    const values = message.values.get(field.name);
    if (values !== undefined) addField(json, field, values);
  }
  return json.toString();
}

function addField(json: JsonObject, field: FieldSchema, values: readonly FieldValue[]): void {
  const { name, rule } = field;
  if (rule === 'repeated') {
    json.raw(name, jsonArray(values.map((value) => valueJson(field, value))));
    return;
  }
  const [value] = values;
  if (value === undefined || (rule === 'single' && isZero(value))) return;
  json.raw(name, valueJson(field, value));
  if (KEY_FIELDS.has(name) && Buffer.isBuffer(value)) addText(json, name, value);
}

function valueJson({ name, type }: FieldSchema, value: FieldValue): string {
  if (Buffer.isBuffer(value)) {
    if (name === 'hashedPassword') return goJson(REMOVED);
    return type === 'bytes' ? jsonBytes(value) : goJson(value.toString());
  }
  if (typeof value === 'object') return messageJson(value);
  const word = Array.isArray(type) ? type[Number(value)] : undefined;
  return word === undefined ? String(value) : goJson(word);
}

/** Adds `<name>_text` if the bytes are text without control characters. */
function addText(json: JsonObject, name: string, bytes: Buffer): JsonObject {
  if (!isUtf8(bytes)) return json;
  const text = bytes.toString();
  return /\p{Cc}/u.test(text) ? json : json.requiredString(`${name}_text`, text);
}

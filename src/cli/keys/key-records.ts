import { readJson } from '../../base/json-value.js';
import {
  type PlainObject,
  type PlainValue,
  plainJson,
  plainObject,
} from '../../base/plain-value.js';
import { toYaml } from '../../base/yaml.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../../tools/kubernetes/decode-value.js';
import { DEFAULT_BYTE_OPTIONS } from '../printers/encoding-flags.js';
import { type FieldOptions, keyValueFields, type Members } from '../printers/record-fields.js';
import { RecordError } from './field-values.js';
import { RecordDecoder, type RecordWrite } from './record-decoder.js';

/**
 * Record formats. `json` and `jsonl` write one JSON object per line; `json` writes all bytes in
 * base64 and leases as numbers. `yaml` writes one document per record and decodes Kubernetes
 * values.
 */
export const RECORD_FORMATS = ['json', 'jsonl', 'yaml'] as const;

export type RecordFormat = (typeof RECORD_FORMATS)[number];

const READABLE: FieldOptions = { ...DEFAULT_BYTE_OPTIONS, hasEscapes: true, decodesValues: false };
const AS_BASE64: FieldOptions = { ...READABLE, keyEncoding: 'base64', valueEncoding: 'base64' };

/** Returns the record fields for a key. {@link decodeRecord} reads them back from JSON. */
export function recordFields(
  keyValue: KeyValue,
  format: RecordFormat,
  decoding: DecodeOptions = {},
): Members {
  if (format === 'jsonl') return keyValueFields(keyValue, READABLE);
  if (format === 'yaml') {
    return keyValueFields(keyValue, { ...READABLE, decodesValues: true, ...decoding });
  }
  return keyValueFields(keyValue, AS_BASE64).map(([name, value]) =>
    name === 'lease' ? [name, keyValue.lease] : [name, value],
  );
}

/** Encodes a key as a line of JSON, without the newline. */
export function encodeRecord(keyValue: KeyValue, format: 'json' | 'jsonl' = 'jsonl'): string {
  return plainJson(plainObject(recordFields(keyValue, format)));
}

/** Returns a record as a line or a document. */
export function recordText(record: PlainObject, format: RecordFormat): string {
  return format === 'yaml'
    ? `---\n${toYaml(record, { keepOrder: true })}`
    : `${plainJson(record)}\n`;
}

/** Matches a lease id that JSON.parse would round. */
const LONG_LEASE = /"lease"\s*:\s*-?\d{16}/;

/**
 * Decodes the text of a JSON object, such as a line that {@link encodeRecord} wrote.
 * @param decoder the decoder of the file to which the object belongs
 * @throws RecordError
 */
export function decodeRecord(
  text: string,
  decoder: RecordDecoder = new RecordDecoder(),
): RecordWrite[] {
  let record: PlainValue;
  try {
    record = JSON.parse(text);
  } catch {
    // The message of JSON.parse would repeat a part of the text, which may be a secret.
    throw new RecordError('it is not a JSON object: damaged JSON');
  }
  return decoder.decode(LONG_LEASE.test(text) ? (readJson(text)?.value ?? null) : record);
}

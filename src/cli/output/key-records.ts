/**
 * Formats stored keys as records for scripts: one JSON object per line, or one YAML document per
 * key. etcdkit's own commands, such as `history`, `grep` and `diff`, share these functions, so that
 * a key has the same fields in all their outputs.
 */

import { EMPTY_BYTES } from '../../base/bytes.js';
import { type PlainObject, plainJson, plainObject } from '../../base/plain-value.js';
import { toYaml } from '../../base/yaml.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import type { MarkedKeyValue } from '../../tools/decoding/secret-value.js';
import { DEFAULT_BYTE_OPTIONS } from './encoding-flags.js';
import { type FieldOptions, keyValueFields, type Members } from './record-fields.js';

/**
 * Record formats. `json` and `jsonl` write one JSON object per line; `json` writes all bytes in
 * base64 and leases as numbers. `yaml` writes one document per record and decodes Kubernetes
 * values.
 */
export const RECORD_FORMATS = ['json', 'jsonl', 'yaml'] as const;

export type RecordFormat = (typeof RECORD_FORMATS)[number];

const READABLE: FieldOptions = { ...DEFAULT_BYTE_OPTIONS, hasEscapes: true, decodesValues: false };
const AS_BASE64: FieldOptions = { ...READABLE, keyEncoding: 'base64', valueEncoding: 'base64' };

/**
 * Returns the record fields for a key with its value, revisions and lease. The command `import` can
 * read the JSON forms back, unless they have left out a Secret.
 */
export function recordFields(
  keyValue: MarkedKeyValue,
  format: RecordFormat,
  decoding: DecodeOptions = {},
): Members {
  const { showSecrets } = decoding;
  if (format === 'jsonl') return keyValueFields(keyValue, { ...READABLE, showSecrets });
  if (format === 'yaml') {
    return keyValueFields(keyValue, { ...READABLE, decodesValues: true, ...decoding });
  }
  return keyValueFields(keyValue, { ...AS_BASE64, showSecrets }).map(([name, value]) =>
    name === 'lease' ? [name, keyValue.lease] : [name, value],
  );
}

/** Returns only the field `key`, and `key_encoding` if the key is not written as text. */
export function keyFields(key: Buffer, format: RecordFormat): Members {
  const keyValue = {
    key,
    value: EMPTY_BYTES,
    createRevision: 0,
    modRevision: 0,
    version: 0,
    lease: 0n,
  };
  return recordFields(keyValue, format).filter(([name]) => name.startsWith('key'));
}

/** Encodes a key whole, even a Secret, as a line of JSON without the newline. For undo files. */
export function encodeRecord(keyValue: KeyValue, format: 'json' | 'jsonl' = 'jsonl'): string {
  return plainJson(plainObject(recordFields(keyValue, format, { showSecrets: true })));
}

/** Returns a record as a line or a document. */
export function recordText(record: PlainObject, format: RecordFormat): string {
  return format === 'yaml'
    ? `---\n${toYaml(record, { keepOrder: true })}`
    : `${plainJson(record)}\n`;
}

/** Returns the format if it is one of {@link RECORD_FORMATS}, and otherwise undefined. */
export function recordFormatOf(format: string): RecordFormat | undefined {
  return RECORD_FORMATS.find((each) => each === format);
}

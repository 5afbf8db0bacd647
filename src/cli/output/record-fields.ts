/**
 * Turns keys and values into named fields for the formats jsonl, yaml and csv. Unlike etcdctl's
 * JSON, which has all bytes in base64, these formats write text as text, and say in a second field
 * when they have had to encode it.
 */

import { isUtf8 } from 'node:buffer';
import { quoteGo } from '../../base/go-format.js';
import {
  isPlainList,
  isPlainObject,
  type PlainValue,
  plainObject,
} from '../../base/plain-value.js';
import {
  HIDDEN_ENCODING,
  type MarkedKeyValue,
  type MarkedValue,
  SecretValue,
  shownBytes,
  shownContent,
} from '../../tools/decoding/secret-value.js';
import type { ByteEncoding, ByteOptions } from './encoding-flags.js';
import { leaseId } from './go-text.js';
import { plainText } from './shown-value.js';

const AS_STORED = { showSecrets: true };

/** The fields of a record as pairs of name and value, in the order in which they are printed. */
export type Members = readonly (readonly [string, PlainValue])[];

/** How a format writes keys and values. */
export interface FieldOptions extends ByteOptions {
  /**
   * Whether the format can escape any character. If not, text with control characters is treated as
   * binary data.
   */
  readonly hasEscapes: boolean;
  /** Whether Kubernetes values are decoded. */
  readonly decodesValues: boolean;
  /**
   * Whether the user has asked for the values themselves, as with `get`. A Secret that is not
   * decoded is then written as it is stored. In a report, it is left out.
   */
  readonly isExport?: boolean | undefined;
}

/**
 * Returns the fields of a stored key, named as in etcd's JSON.
 * @param prefix the start of each field's name: `prev_` for the earlier state of a key. The field
 *   `key` is then left out, because the record has it already.
 */
export function keyValueFields(
  keyValue: MarkedKeyValue,
  options: FieldOptions,
  prefix = '',
): Members {
  const { key, value, createRevision, modRevision, version, lease } = keyValue;
  // The event of a deletion has only the key and its revision, so its version is 0. That alone does
  // not prove a deletion: a put that was read from a write-ahead log may have an unknown version,
  // which is 0 too.
  const isDeleted = version === 0 && value.length === 0;
  return [
    ...(prefix === '' ? bytesField('key', key, options.keyEncoding, options) : []),
    ...(isDeleted ? [] : valueField(`${prefix}value`, key, value, options)),
    ...(isDeleted ? [] : [[`${prefix}create_revision`, createRevision] as const]),
    [`${prefix}mod_revision`, modRevision],
    ...(isDeleted ? [] : [[`${prefix}version`, version] as const]),
    ...(lease === 0n ? [] : [[`${prefix}lease`, leaseId(lease)] as const]),
  ];
}

/**
 * Returns bytes as a field. If the bytes are not written as text, a second field such as
 * `value_encoding` names the encoding: `base64`, `hex`, or `quoted` for a quoted string with
 * escapes.
 */
function bytesField(
  name: string,
  bytes: Buffer,
  encoding: ByteEncoding,
  { hasEscapes }: FieldOptions,
): Members {
  const isText = hasEscapes ? isUtf8(bytes) : plainText(bytes) !== undefined;
  if (isText && (encoding === 'auto' || encoding === 'text')) return [[name, bytes.toString()]];
  if (encoding === 'text')
    return [
      [name, quoteGo(bytes)],
      [`${name}_encoding`, 'quoted'],
    ];
  const used = encoding === 'auto' ? 'base64' : encoding;
  return [
    [name, bytes.toString(used)],
    [`${name}_encoding`, used],
  ];
}

function valueField(name: string, key: Buffer, value: MarkedValue, options: FieldOptions): Members {
  const { valueEncoding, decodesValues, isExport } = options;
  const shown =
    decodesValues && valueEncoding === 'auto'
      ? shownContent(key, value, options)
      : shownBytes(key, value, isExport ? AS_STORED : options);
  if (Buffer.isBuffer(shown)) return bytesField(name, shown, valueEncoding, options);
  if (shown instanceof SecretValue)
    return [
      [name, shown.placeholder],
      [`${name}_encoding`, HIDDEN_ENCODING],
    ];
  const { object, damage, notDecrypted } = shown;
  return [
    [name, object],
    ...(damage === undefined ? [] : [[`${name}_damage`, damage] as const]),
    ...(notDecrypted === undefined ? [] : [[`${name}_not_decrypted`, notDecrypted] as const]),
  ];
}

/** Names of the id fields in etcd's JSON. */
const ID_FIELDS = new Set(['ID', 'id', 'cluster_id', 'member_id', 'memberID', 'leader', 'lease']);
/** Names of the bytes fields, which etcd's JSON encodes in base64. */
const BYTES_FIELDS = new Set(['key', 'range_end', 'value']);
/** Fields that repeat a key as text. `dump-logs` adds them to its JSON. */
const TEXT_FIELDS = new Set(['key_text', 'range_end_text']);

/**
 * Converts a result from etcd's JSON form to a readable form: keys and values are decoded, and ids
 * are hexadecimal, the form that commands accept.
 * @param ids the names of the fields with ids
 */
export function readableResult(
  result: PlainValue,
  options: FieldOptions,
  ids: ReadonlySet<string> = ID_FIELDS,
): PlainValue {
  if (isPlainList(result)) return result.map((item) => readableResult(item, options, ids));
  if (!isPlainObject(result)) return result;
  const key = Buffer.from(String(result.key ?? ''), 'base64');
  const members = Object.entries(result).flatMap(([name, member]): Members => {
    if (TEXT_FIELDS.has(name)) return [];
    if (ids.has(name) && (typeof member === 'number' || typeof member === 'bigint')) {
      return [[name, name === 'lease' ? leaseId(BigInt(member)) : BigInt(member).toString(16)]];
    }
    if (!BYTES_FIELDS.has(name) || typeof member !== 'string') {
      return [[name, readableResult(member, options, ids)]];
    }
    const bytes = Buffer.from(member, 'base64');
    return name === 'value'
      ? valueField(name, key, bytes, options)
      : bytesField(name, bytes, options.keyEncoding, options);
  });
  return plainObject(members);
}

import { readJson } from '../../base/json-value.js';
import {
  isPlainList,
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainJson,
  plainObject,
} from '../../base/plain-value.js';
import { toYaml } from '../../base/yaml.js';
import type { GuardedWrite } from '../../client/bulk-write.js';
import type { KeyValue } from '../../proto/gen/mvccpb/kv.js';
import { jsonBytes } from '../../proto/json/json-bytes.js';
import { argumentBytes } from '../args/argument-bytes.js';
import { unquoteGo } from '../args/go-unquote.js';
import { DEFAULT_BYTE_OPTIONS } from '../printers/encoding-flags.js';
import { type FieldOptions, keyValueFields, type Members } from '../printers/record-fields.js';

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
  showSecrets = false,
): Members {
  if (format === 'jsonl') return keyValueFields(keyValue, READABLE);
  if (format === 'yaml') {
    return keyValueFields(keyValue, { ...READABLE, decodesValues: true, showSecrets });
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

/** A line is not a valid record. The message says why. */
export class RecordError extends Error {
  override readonly name = 'RecordError';
}

/**
 * Decodes a line of JSON:
 * - a key with its value, as {@link encodeRecord} and `get -w jsonl` write it. The key is written
 *   only if it has not been changed since its `mod_revision`;
 * - the response that `get -w json` prints, with several keys;
 * - a difference that `diff` printed. It is applied only if the key is still in its earlier state.
 *
 * Empty lines and summaries produce no writes.
 * @throws RecordError
 */
export function decodeRecord(line: string): GuardedWrite[] {
  if (line.trim() === '') return [];
  const read = readJson(line);
  if (read === undefined || read.fault !== undefined || !isPlainObject(read.value)) {
    const reason = read?.fault?.reason;
    throw new RecordError(
      reason === undefined
        ? 'it is not a JSON object as "get -w jsonl" prints it'
        : `it is not a JSON object: ${reason}`,
    );
  }
  const record = read.value;
  if ('summary' in record) return [];
  if (!('header' in record)) return [writeOf(record)];
  const { kvs = [] } = record;
  if (!isPlainList(kvs)) throw new RecordError('"kvs" is not a list');
  return kvs.map((each) => {
    if (!isPlainObject(each)) throw new RecordError('"kvs" has a member that is no key');
    // etcd's JSON omits empty values, and has no field for the encoding.
    const encoding = { key_encoding: 'base64', value_encoding: 'base64' };
    // An empty value looks like one that --keys-only left out, so such a line must not replace an
    // existing key.
    const guard = 'value' in each ? {} : { mod_revision: 0 };
    return writeOf({ value: '', ...each, ...guard, ...encoding });
  });
}

function writeOf(record: PlainObject): GuardedWrite {
  const key = bytesOf(record, 'key');
  if (key.length === 0) throw new RecordError('the key is empty');
  if (!('kind' in record)) return { key, content: contentOf(record), notAfter: revisionOf(record) };
  const { before, after } = record;
  return {
    key,
    content: isPlainObject(after) ? contentOf(after) : undefined,
    notAfter: isPlainObject(before) ? revisionOf(before) : 0,
    isExact: true,
  };
}

function contentOf(record: PlainObject): GuardedWrite['content'] {
  return { value: bytesOf(record, 'value'), lease: leaseOf(record.lease ?? 0) };
}

/** Parses a lease id, which is either a number or a hexadecimal string. */
function leaseOf(lease: PlainValue): bigint {
  if (typeof lease === 'bigint') return lease;
  if (typeof lease === 'number' && Number.isSafeInteger(lease)) return BigInt(lease);
  const match = typeof lease === 'string' ? /^(-?)([0-9a-fA-F]{1,16})$/.exec(lease) : null;
  if (match === null) throw new RecordError('"lease" is not the id of a lease');
  const id = BigInt(`0x${match[2]}`);
  return match[1] === '-' ? -id : id;
}

function bytesOf(record: PlainObject, name: string): Buffer {
  const text = record[name];
  if (typeof text !== 'string') throw new RecordError(`it has no "${name}" that is a string`);
  const encoding = record[`${name}_encoding`] ?? 'text';
  const bytes = decodeBytes(text, encoding);
  if (bytes !== undefined) return bytes;
  throw new RecordError(`"${name}" is not ${plainJson(encoding)}`);
}

function decodeBytes(text: string, encoding: PlainValue): Buffer | undefined {
  switch (encoding) {
    case 'text':
      return Buffer.from(text);
    case 'base64':
      return jsonBytes(text);
    case 'hex':
      return /^(?:[0-9a-fA-F]{2})*$/.test(text) ? Buffer.from(text, 'hex') : undefined;
    case 'quoted': {
      const content = /^"(.*)"$/s.exec(text)?.[1];
      const unquoted = content === undefined ? undefined : unquoteGo(content);
      return unquoted === undefined ? undefined : argumentBytes(unquoted);
    }
    default:
      return undefined;
  }
}

function revisionOf({ mod_revision: revision = 0 }: PlainObject): number {
  if (typeof revision === 'number' && Number.isSafeInteger(revision) && revision >= 0) {
    return revision;
  }
  throw new RecordError('"mod_revision" is not a revision');
}

const NEWLINE = 0x0a;
/** Maximum length of a line in bytes. */
const MAX_LINE_BYTES = 256 * 1024 * 1024;

/**
 * Reads lines with {@link decodeRecord}. Yields the writes of each chunk.
 * @throws RecordError that names the line
 */
export async function* readRecords(
  chunks: AsyncIterable<Buffer | string>,
): AsyncGenerator<GuardedWrite[]> {
  let number = 0;
  let parts: Buffer[] = [];
  let bytes = 0;
  const decode = (line: Buffer): GuardedWrite[] => {
    number++;
    try {
      return decodeRecord(line.toString());
    } catch (error) {
      if (!(error instanceof RecordError)) throw error;
      throw new RecordError(`line ${number}: ${error.message}`);
    }
  };
  for await (const chunk of chunks) {
    const buffer = Buffer.from(chunk);
    const writes: GuardedWrite[] = [];
    let start = 0;
    for (let end = buffer.indexOf(NEWLINE); end >= 0; end = buffer.indexOf(NEWLINE, start)) {
      for (const write of decode(Buffer.concat([...parts, buffer.subarray(start, end)]))) {
        writes.push(write);
      }
      parts = [];
      bytes = 0;
      start = end + 1;
    }
    const rest = buffer.subarray(start);
    parts.push(rest);
    bytes += rest.length;
    if (bytes > MAX_LINE_BYTES) throw new RecordError(`line ${number + 1}: it is too long`);
    if (writes.length > 0) yield writes;
  }
  if (bytes > 0) yield decode(Buffer.concat(parts));
}

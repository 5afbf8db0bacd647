import { isUtf8 } from 'node:buffer';
import { argumentBytes } from '../../../base/argument-bytes.js';
import { unquoteGo } from '../../../base/go-unquote.js';
import { type PlainObject, type PlainValue, plainJson } from '../../../base/plain-value.js';
import { jsonBytes } from '../../../protocol/proto/json/json-bytes.js';

/*
 * Decodes the single fields of a record that `import` reads: keys and values in their encodings,
 * lease ids and revisions. The error and the size limit that the readers of all formats share are
 * here too.
 */

/** A file of keys cannot be imported. The message says why. */
export class RecordError extends Error {
  override readonly name = 'RecordError';
  /** The name of the field that is at fault. The JSON reader uses it to find the line. */
  readonly member: string | undefined;

  constructor(message: string, member?: string) {
    super(message);
    this.member = member;
  }
}

/** Maximum length of a line, a JSON value or a YAML document, in characters. */
export const MAX_RECORD_LENGTH = 256 * 1024 * 1024;

/** Runs `read`, and adds the line to the message of its RecordError. */
export function inLine<Result>(line: number, read: () => Result): Result {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof RecordError)) throw error;
    throw new RecordError(`line ${line}: ${error.message}`);
  }
}

/**
 * Decodes the field `key` or `value`.
 * @param fallback the encoding, unless the record names one
 * @throws RecordError
 */
export function bytesOf(record: PlainObject, name: string, fallback: string): Buffer {
  const text = record[name];
  if (typeof text !== 'string') throw new RecordError(`it has no "${name}" that is a string`);
  const encoding = record[`${name}_encoding`] ?? fallback;
  const bytes = decodeBytes(text, encoding);
  if (bytes !== undefined) return bytes;
  throw new RecordError(`"${name}" is not ${plainJson(encoding)}`);
}

function decodeBytes(text: string, encoding: PlainValue): Buffer | undefined {
  // Half of a surrogate pair, which an escape can express, would be stored as U+FFFD.
  if (/\p{Surrogate}/u.test(text)) return undefined;
  switch (encoding) {
    case 'text':
      return Buffer.from(text);
    case 'base64':
      return jsonBytes(text);
    case 'hex':
      return text.length % 2 === 0 && !/[^0-9a-f]/i.test(text)
        ? Buffer.from(text, 'hex')
        : undefined;
    case 'quoted': {
      const content = /^"(.*)"$/s.exec(text)?.[1];
      const unquoted = content === undefined ? undefined : unquoteGo(content);
      return unquoted === undefined ? undefined : argumentBytes(unquoted);
    }
    default:
      return undefined;
  }
}

/** Returns whether a field is exactly what an encoder of base64 writes. */
export function isBase64(text: PlainValue | undefined): text is string {
  return typeof text === 'string' && Buffer.from(text, 'base64').toString('base64') === text;
}

/** From this length on, a key that decodes as base64 to readable text hardly does so by chance. */
const TELLING_LENGTH = 12;

/**
 * Returns whether a key and a value that are valid base64 were probably meant as base64. Many plain
 * words, such as `name`, are valid base64 too, but they decode to unreadable bytes.
 */
export function looksEncoded(key: string, value: string): boolean {
  const hidesText = (text: string): boolean => {
    const bytes = Buffer.from(text, 'base64');
    return text !== '' && isUtf8(bytes) && !/(?![\t\n\r])\p{Cc}/u.test(bytes.toString());
  };
  if (key.endsWith('=')) return true;
  return (
    hidesText(key) && (key.length >= TELLING_LENGTH || value.endsWith('=') || hidesText(value))
  );
}

/**
 * Parses a lease id. As a string it is hexadecimal in our formats, and decimal in the answers of
 * the JSON gateway.
 * @throws RecordError
 */
export function leaseOf({ lease = 0 }: PlainObject, base: 10 | 16): bigint {
  if (typeof lease === 'bigint' && BigInt.asIntN(64, lease) === lease) return lease;
  if (typeof lease === 'number' && Number.isSafeInteger(lease)) return BigInt(lease);
  if (lease === null) return 0n;
  const form = base === 16 ? /^(-?)([0-9a-fA-F]{1,16})$/ : /^(-?)(\d{1,19})$/;
  const match = typeof lease === 'string' ? form.exec(lease) : null;
  if (match === null) throw new RecordError('"lease" is not the id of a lease');
  const id = BigInt(`${base === 16 ? '0x' : ''}${match[2]}`);
  return match[1] === '-' ? -id : id;
}

/** @throws RecordError */
export function revisionOf({ mod_revision: field = 0 }: PlainObject): number {
  const revision = typeof field === 'string' && /^\d+$/.test(field) ? Number(field) : field;
  if (typeof revision === 'number' && Number.isSafeInteger(revision) && revision >= 0) {
    return revision;
  }
  throw new RecordError('"mod_revision" is not a revision');
}

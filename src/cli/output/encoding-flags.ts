/**
 * Keys and values are bytes, and need not be text. These flags let the user choose how `get`,
 * `watch` and `txn` print them.
 */

import { valueFlag } from '../../base/flags/declaration.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { DECODE_FLAGS, extendDecoding } from '../decoding/decode-flags.js';
import { badArguments } from '../exit.js';
import type { OutputFormat } from './output-format.js';

/**
 * The values of `--key-encoding` and `--value-encoding`. Both `auto` and `text` print text
 * unchanged. `auto` prints binary data in base64, and `text` prints it as a quoted string with
 * escapes.
 */
const BYTE_ENCODINGS = ['auto', 'text', 'base64', 'hex'] as const;

export type ByteEncoding = (typeof BYTE_ENCODINGS)[number];

/** Flags of the commands that print keys and values. */
export const ENCODING_FLAGS = {
  'key-encoding': valueFlag('string', 'auto', 'print keys as auto, text, base64 or hex', {
    values: BYTE_ENCODINGS,
    mayBeEmpty: false,
  }),
  'value-encoding': valueFlag('string', 'auto', 'print values as auto, text, base64 or hex', {
    values: BYTE_ENCODINGS,
    mayBeEmpty: false,
  }),
  ...DECODE_FLAGS,
};

/** The formats in which the encodings can be chosen. */
const WITH_ENCODINGS: readonly OutputFormat[] = ['simple', 'csv', 'jsonl', 'yaml'];

/** The formats that can show a decrypted value. The others print the stored bytes. */
const WITH_DECRYPTION: readonly OutputFormat[] = ['simple', 'k8s', 'yaml'];

/** How keys and values are printed. */
export interface ByteOptions extends DecodeOptions {
  readonly keyEncoding: ByteEncoding;
  readonly valueEncoding: ByteEncoding;
  /** Whether an encoding or decryption was chosen. If not, `simple` prints bytes unchanged. */
  readonly isChosen: boolean;
}

export const DEFAULT_BYTE_OPTIONS: ByteOptions = {
  keyEncoding: 'auto',
  valueEncoding: 'auto',
  showSecrets: false,
  isChosen: false,
};

/**
 * Reads {@link ENCODING_FLAGS}, if the command has them. With `--hex`, both encoding flags default
 * to `hex`.
 * @throws CommandFailure if an encoding is unknown or the format does not support encodings
 */
export function byteOptions(
  values: Readonly<Record<string, unknown>>,
  given: ReadonlySet<string>,
  format: OutputFormat,
  decoding: DecodeOptions = {},
): ByteOptions {
  const names = ['key-encoding', 'value-encoding'].filter((name) => given.has(name));
  const [first] = names;
  if (first !== undefined && !WITH_ENCODINGS.includes(format)) {
    const text = `--${first} cannot be used with -w ${format}, only with ${WITH_ENCODINGS.join(', ')}`;
    throw badArguments(text);
  }
  // Only the flag counts here. Encryption keys that were found through a context or a static pod
  // are not something that the user has asked for, so they rule out no format.
  const decrypts = Boolean(values['encryption-provider-config']) && 'value-encoding' in values;
  if (decrypts && !WITH_DECRYPTION.includes(format)) {
    throw badArguments(
      `--encryption-provider-config cannot be used with -w ${format}, only with ${WITH_DECRYPTION.join(', ')}`,
    );
  }
  const fallback = values.hex === true ? 'hex' : 'auto';
  const encoding = (name: string) => (given.has(name) ? encodingOf(name, values[name]) : fallback);
  return extendDecoding(decoding, {
    keyEncoding: encoding('key-encoding'),
    valueEncoding: encoding('value-encoding'),
    isChosen: names.length > 0 || decrypts,
  });
}

function encodingOf(name: string, value: unknown): ByteEncoding {
  const encoding = BYTE_ENCODINGS.find((each) => each === value);
  if (encoding !== undefined) return encoding;
  const text = `unknown --${name} ${value}: must be ${BYTE_ENCODINGS.join(', ')}`;
  throw badArguments(text);
}

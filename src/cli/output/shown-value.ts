/** Turns a stored value into text for people, and decodes it if it is a Kubernetes object. */

import { quoteGo } from '../../base/go-format.js';
import { plainText, shownKey, unescapedText, withEscapes } from '../../base/shown-key.js';
import type { DecodeOptions } from '../../tools/decoding/decode-value.js';
import { objectDocument, withoutBookkeeping } from '../../tools/decoding/object-document.js';
import {
  type MarkedValue,
  SecretValue,
  shownBytes,
  shownContent,
} from '../../tools/decoding/secret-value.js';
import type { ByteEncoding } from './encoding-flags.js';

export { plainText, shownKey };

export interface ShownOptions extends DecodeOptions {
  /**
   * Whether to leave out the metadata of a Kubernetes object that changes along with its other
   * fields and would clutter a diff, such as `managedFields` and `generation`. Default: false.
   */
  readonly hidesBookkeeping?: boolean | undefined;
  /**
   * Whether a text with invisible characters is returned with escapes, and not as binary data. Its
   * lines can then be read and compared, but its bytes cannot be recovered. Default: false.
   */
  readonly escapesText?: boolean | undefined;
}

/**
 * Returns a value as text that is safe to print on a terminal. The text may have several lines, and
 * no line break is added at the end. With `auto`, a Kubernetes object is returned as YAML and
 * binary data as base64. The contents of Secrets are hidden unless `options` ask for them.
 */
export function shownValue(
  key: Uint8Array,
  value: MarkedValue,
  encoding: ByteEncoding = 'auto',
  options: ShownOptions = {},
): string {
  const bytes =
    encoding === 'auto' ? shownContent(key, value, options) : shownBytes(key, value, options);
  if (bytes instanceof SecretValue) return bytes.placeholder;
  if (!Buffer.isBuffer(bytes)) {
    // The document ends with a line break.
    return objectDocument(options.hidesBookkeeping ? withoutBookkeeping(bytes) : bytes).slice(
      0,
      -1,
    );
  }
  if (encoding === 'hex' || encoding === 'base64') return bytes.toString(encoding);
  const text = plainText(bytes);
  if (text !== undefined) return text;
  const unescaped = options.escapesText ? unescapedText(bytes) : undefined;
  if (unescaped !== undefined) return withEscapes(unescaped);
  return encoding === 'auto' ? bytes.toString('base64') : quoteGo(bytes);
}

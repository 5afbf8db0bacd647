/** Turns a stored value into text for people, and decodes it if it is a Kubernetes object. */

import { asBuffer } from '../../base/bytes.js';
import { quoteGo } from '../../base/go-format.js';
import { plainText, shownKey } from '../../base/shown-key.js';
import { type DecodeOptions, decodeValue } from '../../tools/decoding/decode-value.js';
import { objectDocument, withoutBookkeeping } from '../../tools/decoding/object-document.js';
import type { ByteEncoding } from './encoding-flags.js';

export { plainText, shownKey };

export interface ShownOptions extends DecodeOptions {
  /**
   * Whether to leave out the metadata of a Kubernetes object that changes along with its other
   * fields and would clutter a diff, such as `managedFields` and `generation`. Default: false.
   */
  readonly hidesBookkeeping?: boolean | undefined;
}

/**
 * Returns a value as text that is safe to print on a terminal. The text may have several lines, and
 * no line break is added at the end. With `auto`, a Kubernetes object is returned as YAML and
 * binary data as base64. The contents of Secrets are hidden unless `options` ask for them.
 */
export function shownValue(
  key: Uint8Array,
  value: Uint8Array,
  encoding: ByteEncoding = 'auto',
  options: ShownOptions = {},
): string {
  const bytes = asBuffer(value);
  if (encoding === 'hex' || encoding === 'base64') return bytes.toString(encoding);
  if (encoding === 'auto') {
    const decoded = decodeValue(key, bytes, options);
    if (decoded !== undefined) {
      const document = objectDocument(
        options.hidesBookkeeping ? withoutBookkeeping(decoded) : decoded,
      );
      // The document ends with a line break.
      return document.slice(0, -1);
    }
  }
  const text = plainText(bytes);
  if (text !== undefined) return text;
  return encoding === 'auto' ? bytes.toString('base64') : quoteGo(bytes);
}

import { isUtf8 } from 'node:buffer';
import { asBuffer } from './bytes.js';
import { isPrintable, quoteGo } from './go-format.js';
import { withoutPrivateKeys } from './private-keys.js';

/**
 * Returns a key as one line without control characters. With `auto` and `text`, a key of printable
 * characters is returned unchanged. A key that is empty, begins with a quotation mark or contains
 * unprintable characters is quoted and escaped (`"a\x00b"`).
 */
export function shownKey(
  key: Uint8Array,
  encoding: 'auto' | 'text' | 'base64' | 'hex' = 'auto',
): string {
  const bytes = asBuffer(key);
  if (encoding === 'hex' || encoding === 'base64') return bytes.toString(encoding);
  const text = plainText(bytes);
  // A key that starts with a quotation mark could be mistaken for a quoted key, so quote it too.
  return text === undefined || text === '' || /[\n\t]|^"/.test(text) ? quoteGo(bytes) : text;
}

/** Returns the bytes as text if all its characters are printable, line breaks or tabs. */
export function plainText(bytes: Buffer): string | undefined {
  if (!isUtf8(bytes)) return undefined;
  const text = bytes.toString();
  return isPrintable(text.replaceAll(/[\n\t]/g, '')) ? text : undefined;
}

/** Escapes text from a server or a file so that a terminal cannot interpret it. */
export function shownText(text: string): string {
  return shownKey(Buffer.from(text));
}

/**
 * Escapes the control characters in a message, which may have bytes of a damaged file. They would
 * steer a terminal, and make grep take a script's log for a binary file. A private key that was
 * given in place of a path is masked.
 */
export function printableMessage(message: string): string {
  return withoutPrivateKeys(message).replace(/[^\t\n -~]/gu, (character) =>
    /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u.test(character) ? quoteGo(character).slice(1, -1) : character,
  );
}

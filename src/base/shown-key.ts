import { isUtf8 } from 'node:buffer';
import { asBuffer } from './bytes.js';
import { isPrintable, quoteGo } from './go-format.js';
import { withoutPrivateKeys } from './private-keys.js';

/** Compiled at its first use, because looking up the Unicode classes slows the start of commands. */
const INVISIBLE = '[^\\p{L}\\p{M}\\p{N}\\p{P}\\p{S}\\p{Zs}\\t\\n]';
let invisiblePattern: RegExp | undefined;
/** The control characters of ASCII, other than tabs and line ends. No text has them. */
const BINARY = /[^\t\n\r -~\x80-\uffff]/;

function invisible(): RegExp {
  invisiblePattern ??= new RegExp(INVISIBLE, 'gu');
  return invisiblePattern;
}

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
  const text = bytes.toString();
  // Unlike in a value, a no-break space is escaped, or the key could be mistaken for another.
  return isUtf8(bytes) && isBare(text) && isPrintable(text) ? text : quoteGo(bytes);
}

/** Like {@link shownText}, for a value or a part of one, in which all kinds of spaces stay. */
export function shownLine(text: string): string {
  return isBare(text) && text.search(invisible()) < 0 ? text : quoteGo(text);
}

/** A text that starts with a quotation mark could be mistaken for a quoted one. */
function isBare(text: string): boolean {
  return text !== '' && !/[\n\t]|^"/.test(text);
}

/** Returns the bytes as text if all its characters are visible, spaces, line breaks or tabs. */
export function plainText(bytes: Buffer): string | undefined {
  if (!isUtf8(bytes)) return undefined;
  const text = bytes.toString();
  return text.search(invisible()) < 0 ? text : undefined;
}

/**
 * Returns the bytes as text unless they are binary. Unlike a {@link plainText}, it may have carriage
 * returns, a byte order mark or the joiners of emoji, so it must be escaped before it is shown.
 */
export function unescapedText(bytes: Buffer): string | undefined {
  if (!isUtf8(bytes)) return undefined;
  const text = bytes.toString();
  return BINARY.test(text) ? undefined : text;
}

/** Writes the characters that a {@link plainText} lacks as escapes, such as `\r` and `\u200d`. */
export function withEscapes(text: string): string {
  return text.replace(invisible(), (character) => quoteGo(character).slice(1, -1));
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

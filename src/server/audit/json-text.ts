import { isUtf8 } from 'node:buffer';

/** Control characters, which have no visible form. */
const CONTROL = /\p{Cc}/u;
const SPACE = 0x20;
const TILDE = 0x7e;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

/**
 * Returns a JSON member, preceded by a comma. Printable UTF-8 is written as text. Any other byte
 * string is written in base64 under a different name: `"key":"a"`, `"key_base64":"AA=="`. Different
 * bytes therefore never result in the same member.
 */
export function bytesMember(name: string, buffer: Buffer, start: number, end: number): string {
  if (isPlain(buffer, start, end)) return `,"${name}":"${buffer.toString('latin1', start, end)}"`;
  const bytes = buffer.subarray(start, end);
  if (isUtf8(bytes)) {
    const text = bytes.toString('utf8');
    if (!CONTROL.test(text)) return `,"${name}":${JSON.stringify(text)}`;
  }
  return `,"${name}_base64":"${bytes.toString('base64')}"`;
}

/** Returns a JSON member with a text value, preceded by a comma. */
export function textMember(name: string, text: string): string {
  return `,"${name}":${JSON.stringify(text)}`;
}

/** Whether the bytes are ASCII characters that need no escaping in a JSON string. */
function isPlain(buffer: Buffer, start: number, end: number): boolean {
  for (let at = start; at < end; at++) {
    const byte = buffer[at] ?? 0;
    if (byte < SPACE || byte > TILDE || byte === QUOTE || byte === BACKSLASH) return false;
  }
  return true;
}

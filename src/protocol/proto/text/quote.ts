import { dataViewOf } from '../../../base/bytes.js';

const NAMED_ESCAPES: ReadonlyMap<string, string> = new Map([
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
  ['"', '\\"'],
  ['\\', '\\\\'],
]);

const QUOTE = 0x22;
/** An escape has at most this many characters. */
export const MAX_ESCAPE_BYTES = 4;
/** For each byte, its characters as a little-endian word, and their number. */
const OCTAL_WORDS = new Int32Array(256);
const OCTAL_LENGTHS = new Uint8Array(256);
for (let byte = 0; byte < 256; byte++) {
  const character = String.fromCharCode(byte);
  const isPrintable = byte >= 0x20 && byte < 0x7f;
  const text =
    NAMED_ESCAPES.get(character) ??
    (isPrintable ? character : `\\${byte.toString(8).padStart(3, '0')}`);
  OCTAL_LENGTHS[byte] = text.length;
  OCTAL_WORDS[byte] = [...text].reduceRight((word, each) => (word << 8) | each.charCodeAt(0), 0);
}

/**
 * Quotes bytes like a C string. Bytes that are not printable and have no short escape become three
 * octal digits.
 */
export function quoteOctal(bytes: Buffer): string {
  const text = Buffer.allocUnsafe(MAX_ESCAPE_BYTES * bytes.length + 2);
  return text.toString('latin1', 0, writeQuotedOctal(dataViewOf(text), 0, bytes));
}

/**
 * Like {@link quoteOctal}, into a target with room for two quotes and the longest escape of each
 * byte. Returns the offset after the text. The loop has no branch, which quotes would make slow.
 */
export function writeQuotedOctal(target: DataView, start: number, bytes: Uint8Array): number {
  const [words, lengths] = [OCTAL_WORDS, OCTAL_LENGTHS];
  target.setUint8(start, QUOTE);
  let end = start + 1;
  for (let at = 0, count = bytes.length; at < count; at++) {
    const byte = bytes[at] as number;
    target.setInt32(end, words[byte] as number, true);
    end = (end + (lengths[byte] as number)) | 0;
  }
  target.setUint8(end, QUOTE);
  return end + 1;
}

/** Characters that {@link quoteText} escapes in valid UTF-8. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are what must be escaped.
const SPECIAL = /[\x00-\x1f"\\\x7f-\x9f]/g;

/** Quotes bytes like Go's current protobuf library: valid UTF-8 stays readable. */
export function quoteText(bytes: Buffer): string {
  const text = bytes.toString();
  // U+FFFD stands for bytes that are not valid UTF-8, so escape the original bytes one by one.
  if (text.includes('\ufffd')) return quoteInvalid(bytes);
  return `"${text.replace(SPECIAL, escapeCharacter)}"`;
}

function escapeCharacter(character: string): string {
  const code = character.charCodeAt(0);
  const hex = code.toString(16);
  return (
    NAMED_ESCAPES.get(character) ??
    (code < 0x80 ? `\\x${hex.padStart(2, '0')}` : `\\u${hex.padStart(4, '0')}`)
  );
}

function quoteInvalid(bytes: Buffer): string {
  const escaped = bytes.toString('latin1').replace(/[^ -~]|["\\]/g, (character) => {
    const hex = character.charCodeAt(0).toString(16).padStart(2, '0');
    return NAMED_ESCAPES.get(character) ?? `\\x${hex}`;
  });
  return `"${escaped}"`;
}

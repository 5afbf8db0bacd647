const NAMED_ESCAPES: ReadonlyMap<string, string> = new Map([
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
  ['"', '\\"'],
  ['\\', '\\\\'],
]);

const QUOTE = 0x22;
const BACKSLASH = 0x5c;
const DIGIT_ZERO = 0x30;
/** For each byte: 0 if it is printable, the letter of its escape, or the digit 0 if it has none. */
const ESCAPE_LETTERS = Uint8Array.from({ length: 256 }, (_, byte) => {
  const named = NAMED_ESCAPES.get(String.fromCharCode(byte))?.charCodeAt(1);
  return named ?? (byte < 0x20 || byte >= 0x7f ? DIGIT_ZERO : 0);
});
const SCRATCH_BYTES = 256 * 1024;
let scratch: Buffer | undefined;

/**
 * Quotes bytes like a C string. Bytes that are not printable and have no short escape become three
 * octal digits.
 */
export function quoteOctal(bytes: Buffer): string {
  const room = 4 * bytes.length + 2;
  scratch ??= Buffer.allocUnsafe(SCRATCH_BYTES);
  const text = room <= SCRATCH_BYTES ? scratch : Buffer.allocUnsafe(room);
  let end = 0;
  text[end++] = QUOTE;
  for (let at = 0; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    const letter = ESCAPE_LETTERS[byte] as number;
    if (letter === 0) {
      text[end++] = byte;
      continue;
    }
    text[end++] = BACKSLASH;
    if (letter !== DIGIT_ZERO) {
      text[end++] = letter;
      continue;
    }
    text[end++] = DIGIT_ZERO + (byte >> 6);
    text[end++] = DIGIT_ZERO + ((byte >> 3) & 7);
    text[end++] = DIGIT_ZERO + (byte & 7);
  }
  text[end++] = QUOTE;
  return text.toString('latin1', 0, end);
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

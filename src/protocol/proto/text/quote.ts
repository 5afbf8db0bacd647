const NAMED_ESCAPES: ReadonlyMap<string, string> = new Map([
  ['\n', '\\n'],
  ['\r', '\\r'],
  ['\t', '\\t'],
  ['"', '\\"'],
  ['\\', '\\\\'],
]);

/**
 * Quotes bytes like a C string. Bytes that are not printable and have no short escape become three
 * octal digits.
 */
export function quoteOctal(bytes: Buffer): string {
  // biome-ignore lint/suspicious/noControlCharactersInRegex: these are what must be escaped.
  const escaped = bytes.toString('latin1').replace(/[\x00-\x1f"\\\x7f-\xff]/g, (character) => {
    const octal = character.charCodeAt(0).toString(8).padStart(3, '0');
    return NAMED_ESCAPES.get(character) ?? `\\${octal}`;
  });
  return `"${escaped}"`;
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

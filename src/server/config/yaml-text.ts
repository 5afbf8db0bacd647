/** Byte order marks. */
const UTF16_LITTLE_ENDIAN = [0xff, 0xfe];
const UTF16_BIG_ENDIAN = [0xfe, 0xff];

/** Characters that YAML does not allow. */
const NOT_PRINTABLE =
  /[^\t\n\x20-\x7e\u{a0}-\u{d7ff}\u{e000}-\u{fefe}\u{ff00}-\u{fffd}\u{10000}-\u{10ffff}]/u;

/**
 * Decodes a YAML file in UTF-8, or in UTF-16 with a byte order mark. All line breaks of YAML 1.1
 * become newlines.
 * @throws Error with the line number if the text is invalid
 */
export function decodeYaml(file: string | Uint8Array): string {
  const decoded = typeof file === 'string' ? file : decode(file);
  const text = decoded.replace(/^\ufeff/, '').replace(/\r\n|[\r\x85\u2028\u2029]/g, '\n');
  const position = text.search(NOT_PRINTABLE);
  if (position >= 0) {
    throw new Error(`line ${lineAt(text, position)}: control characters are not allowed`);
  }
  return text;
}

function decode(file: Uint8Array): string {
  const encoding = encodingOf(file);
  try {
    return new TextDecoder(encoding, { fatal: true, ignoreBOM: true }).decode(file);
  } catch {
    if (encoding !== 'utf-8') throw new Error(`the file is not valid ${encoding.toUpperCase()}`);
    const readable = new TextDecoder('utf-8', { ignoreBOM: true }).decode(file);
    const line = lineAt(readable, readable.indexOf('\ufffd'));
    throw new Error(`line ${line}: invalid UTF-8; save the file as UTF-8`);
  }
}

function encodingOf(file: Uint8Array): string {
  const startsWith = (mark: readonly number[]) => mark.every((byte, at) => file[at] === byte);
  if (startsWith(UTF16_LITTLE_ENDIAN)) return 'utf-16le';
  return startsWith(UTF16_BIG_ENDIAN) ? 'utf-16be' : 'utf-8';
}

function lineAt(text: string, position: number): number {
  return text.slice(0, position).split(/\r\n|[\r\n]/).length;
}

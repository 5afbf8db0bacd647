import { decodeText } from '../../base/decode-text.js';

/** Characters that YAML does not allow. */
const NOT_PRINTABLE =
  /[^\t\n\x20-\x7e\u{a0}-\u{d7ff}\u{e000}-\u{fefe}\u{ff00}-\u{fffd}\u{10000}-\u{10ffff}]/u;

/**
 * Decodes a YAML file in UTF-8, or in UTF-16. All line breaks of YAML 1.1
 * become newlines.
 * @throws Error with the line number if the text is invalid
 */
export function decodeYaml(file: string | Uint8Array): string {
  const decoded = typeof file === 'string' ? file : decodeText(file);
  const text = decoded.replace(/^\ufeff/, '').replace(/\r\n|[\r\x85\u2028\u2029]/g, '\n');
  const position = text.search(NOT_PRINTABLE);
  if (position >= 0) {
    throw new Error(`line ${lineAt(text, position)}: control characters are not allowed`);
  }
  return text;
}

function lineAt(text: string, position: number): number {
  return text.slice(0, position).split(/\r\n|[\r\n]/).length;
}

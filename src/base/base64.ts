const LETTER = /[A-Za-z0-9+/]/;

/**
 * Returns the error position that Go's library reports for invalid base64, or undefined if the text
 * is valid. Padding is optional.
 */
export function base64Fault(text: string): number | undefined {
  const { length } = text;
  const isPadded = length % 4 === 0;
  for (let start = 0; start < length; start += 4) {
    for (let offset = 0; offset < 4; offset++) {
      const at = start + offset;
      // Without padding, the last group may have two or three letters.
      if (at === length) return offset === 1 ? start : undefined;
      const letter = text[at] ?? '';
      if (LETTER.test(letter)) continue;
      if (letter !== '=' || !isPadded || offset < 2) return at;
      const end = offset === 2 ? at + 2 : at + 1;
      if (offset === 2 && text[at + 1] !== '=') return at + 1 === length ? length : at;
      return end < length ? end : undefined;
    }
  }
  return undefined;
}

const LINE_BREAKS = /[\r\n]/g;

/**
 * Decodes base64 in the standard or the URL alphabet, with or without padding. Returns undefined if
 * the text is invalid. Line breaks are ignored, as in Go's library.
 */
export function jsonBytes(text: string): Buffer | undefined {
  const isPadded = text.length % 4 === 0;
  const bare = text.includes('\n') || text.includes('\r') ? text.replace(LINE_BREAKS, '') : text;
  let length = bare.length;
  if (isPadded) {
    if (length % 4 !== 0) return undefined;
    if (bare.endsWith('==')) length -= 2;
    else if (bare.endsWith('=')) length--;
  }
  if (length % 4 === 1 || (/[-_]/.test(bare) && /[+/]/.test(bare))) return undefined;
  // Node skips invalid characters, so invalid text shows up as a result that is too short.
  const bytes = Buffer.from(bare, 'base64');
  return bytes.length === Math.floor((length * 3) / 4) ? bytes : undefined;
}

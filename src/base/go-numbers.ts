const TRUE_WORDS = new Set(['1', 't', 'T', 'TRUE', 'true', 'True']);
const FALSE_WORDS = new Set(['0', 'f', 'F', 'FALSE', 'false', 'False']);

/** Reads a boolean like Go's `strconv.ParseBool`. Returns undefined if the text is not valid. */
export function readGoBool(text: string): boolean | undefined {
  if (TRUE_WORDS.has(text)) return true;
  return FALSE_WORDS.has(text) ? false : undefined;
}

/**
 * Matches the integers that Go accepts with base 0: the prefixes `0x`, `0o` and `0b`, a leading 0
 * for octal, and underscores between digits.
 */
const WITH_PREFIX = /^(?:0[xX][\da-fA-F_]+|0[bB][01_]+|0[oO][0-7_]+|0[0-7_]*|[1-9][\d_]*)$/;

/**
 * Reads an integer of any size like Go's `strconv.ParseInt`, or like `ParseUint` if `signed` is
 * false. Returns undefined if the text is not valid.
 */
export function readGoInteger(
  text: string,
  signed: boolean,
  base: 0 | 10 | 16 = 0,
): bigint | undefined {
  const hasSign = signed && /^[+-]/.test(text);
  const magnitude = readDigits(hasSign ? text.slice(1) : text, base);
  return magnitude !== undefined && hasSign && text.startsWith('-') ? -magnitude : magnitude;
}

function readDigits(digits: string, base: 0 | 10 | 16): bigint | undefined {
  if (base === 10) return /^\d+$/.test(digits) ? BigInt(digits) : undefined;
  if (base === 16) return /^[\da-f]+$/i.test(digits) ? BigInt(`0x${digits}`) : undefined;
  if (!WITH_PREFIX.test(digits) || /__|_$/.test(digits)) return undefined;
  const plain = digits.replaceAll('_', '');
  return BigInt(/^0[0-7]/.test(plain) ? `0o${plain.slice(1)}` : plain);
}

/**
 * Matches a number at the start of a text. Other text may follow if it cannot be part of the
 * number: `5 x` is read as 5.
 */
const NUMBER = /^(-?)(\d+)(?:\.(\d+))?(?:[eE]([-+]?\d+))?(?![-+.\w])/;
/** Maximum accepted length of a number, in characters. The longest integer has 20 digits. */
const MAX_LENGTH = 400;
const MAX_DIGITS = 20;

/**
 * Returns the integer that a JSON number stands for: `5`, `5.0` and `50e-1` are 5. Returns undefined
 * if the number is not an integer or has more digits than 64 bits can hold.
 */
export function jsonInteger(text: string): bigint | undefined {
  const match = text.length > MAX_LENGTH ? null : NUMBER.exec(text);
  if (match === null) return undefined;
  const [, sign, whole = '', fraction = '', exponent = '0'] = match;
  const all = (whole + fraction).replace(/^0+/, '');
  const digits = all.replace(/0+$/, '');
  if (digits === '') return 0n;
  const zeros = all.length - digits.length - fraction.length + Number(exponent);
  if (zeros < 0 || digits.length + zeros > MAX_DIGITS) return undefined;
  return BigInt(`${sign}${digits}${'0'.repeat(zeros)}`);
}

const LIMITS: Readonly<Record<string, readonly [bigint, bigint]>> = {
  int32: [-(1n << 31n), (1n << 31n) - 1n],
  int64: [-(1n << 63n), (1n << 63n) - 1n],
  uint32: [0n, (1n << 32n) - 1n],
  uint64: [0n, (1n << 64n) - 1n],
};

/** Like {@link jsonInteger}, but returns undefined if the integer does not fit into the type. */
export function jsonIntegerOf(type: string, text: string): bigint | undefined {
  const value = jsonInteger(text);
  const [min, max] = LIMITS[type] ?? [0n, 0n];
  return value !== undefined && value >= min && value <= max ? value : undefined;
}

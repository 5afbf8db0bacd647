/** Formats of Go's standard library that appear in etcd's logs, errors and command output. */

const NANOS_PER_MICRO = 1_000n;
const NANOS_PER_MILLI = 1_000_000n;
const NANOS_PER_SECOND = 1_000_000_000n;

/**
 * Formats a duration like Go: `903.138µs`, `5.004930525s`, `1m0s`, `0s`. Fractions of a nanosecond
 * are truncated.
 */
export function formatGoDuration(nanoseconds: number | bigint): string {
  const signed = typeof nanoseconds === 'bigint' ? nanoseconds : BigInt(Math.trunc(nanoseconds));
  if (signed === 0n) return '0s';
  const sign = signed < 0n ? '-' : '';
  const total = signed < 0n ? -signed : signed;
  if (total < NANOS_PER_MICRO) return `${sign}${total}ns`;
  if (total < NANOS_PER_MILLI) return `${sign}${withFraction(total, NANOS_PER_MICRO)}µs`;
  if (total < NANOS_PER_SECOND) return `${sign}${withFraction(total, NANOS_PER_MILLI)}ms`;
  const seconds = `${withFraction(total % (60n * NANOS_PER_SECOND), NANOS_PER_SECOND)}s`;
  const minutes = total / (60n * NANOS_PER_SECOND);
  if (minutes === 0n) return sign + seconds;
  const hours = minutes / 60n;
  return hours === 0n
    ? `${sign}${minutes}m${seconds}`
    : `${sign}${hours}h${minutes % 60n}m${seconds}`;
}

/** Formats a duration in milliseconds like Go, rounded to nanoseconds. */
export function formatGoMillis(milliseconds: number): string {
  return formatGoDuration(Math.round(milliseconds * 1e6));
}

/** Returns `value / unit` in decimal without trailing zeros. */
function withFraction(value: bigint, unit: bigint): string {
  const rest = value % unit;
  if (rest === 0n) return (value / unit).toString();
  const digits = rest.toString().padStart(unit.toString().length - 1, '0');
  return `${value / unit}.${digits.replace(/0+$/, '')}`;
}

const NANOS_PER_UNIT: ReadonlyMap<string, bigint> = new Map([
  ['ns', 1n],
  ['us', NANOS_PER_MICRO],
  ['µs', NANOS_PER_MICRO],
  ['μs', NANOS_PER_MICRO],
  ['ms', NANOS_PER_MILLI],
  ['s', NANOS_PER_SECOND],
  ['m', 60n * NANOS_PER_SECOND],
  ['h', 3600n * NANOS_PER_SECOND],
]);

const INT64_LIMIT = 1n << 63n;

/**
 * Parses a duration such as `300ms`, `-1.5h`, `2h45m` or `0` and returns nanoseconds. Results above
 * 2^53 lose precision.
 *
 * @throws Error with Go's text: `time: invalid duration "x"`, `time: missing unit in duration "5"`,
 *   `time: unknown unit "x" in duration "5x"`
 */
export function parseGoDuration(text: string): number {
  const invalid = () => new Error(`time: invalid duration ${quoteDurationText(text)}`);
  const negative = text.startsWith('-');
  let rest = negative || text.startsWith('+') ? text.slice(1) : text;
  if (rest === '0') return 0;
  if (rest === '') throw invalid();
  let total = 0n;
  while (rest !== '') {
    const number = /^(\d*)(?:\.(\d*))?/.exec(rest);
    const whole = number?.[1] ?? '';
    const fraction = number?.[2] ?? '';
    if (whole === '' && fraction === '') throw invalid();
    if (BigInt(whole === '' ? '0' : whole) > INT64_LIMIT) throw invalid();
    rest = rest.slice(number?.[0].length ?? 0);
    const unitText = /^[^\d.]*/.exec(rest)?.[0] ?? '';
    if (unitText === '') {
      throw new Error(`time: missing unit in duration ${quoteDurationText(text)}`);
    }
    const unit = NANOS_PER_UNIT.get(unitText);
    if (unit === undefined) {
      throw new Error(
        `time: unknown unit ${quoteDurationText(unitText)} in duration ${quoteDurationText(text)}`,
      );
    }
    rest = rest.slice(unitText.length);
    // Go's 64-bit arithmetic ignores digits of the fraction after the 18th.
    const digits = fraction.slice(0, 18);
    const part = digits === '' ? 0n : (BigInt(digits) * unit) / 10n ** BigInt(digits.length);
    total += BigInt(whole === '' ? '0' : whole) * unit + part;
    if (total > INT64_LIMIT) throw invalid();
  }
  if (!negative && total === INT64_LIMIT) throw invalid();
  return Number(negative ? -total : total);
}

/**
 * Like {@link quoteGo}, but writes control characters and all bytes outside of ASCII as `\xNN`, as
 * Go's `time` package does.
 */
function quoteDurationText(text: string): string {
  let out = '"';
  for (const byte of Buffer.from(text)) {
    if (byte >= 0x80 || byte < 0x20) out += `\\x${hex(byte, 2)}`;
    else if (byte === 0x22 || byte === 0x5c) out += `\\${String.fromCharCode(byte)}`;
    else out += String.fromCharCode(byte);
  }
  return `${out}"`;
}

/** Formats a number like Go's `%g`, which metrics use: `2.147483648e+09`, `6.4e-05`. */
export function formatGoFloat(value: number): string {
  if (value === 0) return '0';
  if (!Number.isFinite(value)) return Number.isNaN(value) ? 'NaN' : value > 0 ? '+Inf' : '-Inf';
  const size = Math.abs(value);
  if (size >= 1e-4 && size < 1e6) return String(value);
  return value.toExponential().replace(/([+-])(\d)$/, '$10$2');
}

const SIZE_UNITS = ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB'];

/**
 * Formats a size in powers of 1000: `20 kB`, `2.1 GB`. The number is first rounded to one decimal.
 * If the result is 10 or more, it is rounded again to an integer, half to even: 20480 bytes become
 * 20.5, then `20 kB`.
 */
export function humanizeBytes(bytes: number): string {
  if (bytes < 10) return `${bytes} B`;
  const exponent = Math.min(Math.floor(Math.log(bytes) / Math.log(1000)), SIZE_UNITS.length - 1);
  const value = Math.floor((bytes / 1000 ** exponent) * 10 + 0.5) / 10;
  return `${value < 10 ? value.toFixed(1) : roundHalfToEven(value)} ${SIZE_UNITS[exponent]}`;
}

function roundHalfToEven(value: number): number {
  const floor = Math.floor(value);
  const rest = value - floor;
  if (rest !== 0.5) return Math.round(value);
  return floor % 2 === 0 ? floor : floor + 1;
}

const NAMED_ESCAPES: ReadonlyMap<number, string> = new Map([
  [0x07, '\\a'],
  [0x08, '\\b'],
  [0x0c, '\\f'],
  [0x0a, '\\n'],
  [0x0d, '\\r'],
  [0x09, '\\t'],
  [0x0b, '\\v'],
  [0x5c, '\\\\'],
  [0x22, '\\"'],
]);

/** Compiled at its first use, because looking up the Unicode classes slows the start of commands. */
const PRINTABLE = '^[\\p{L}\\p{M}\\p{N}\\p{P}\\p{S} ]*$';
let printablePattern: RegExp | undefined;

/** Whether all characters of the text are printable according to Go's `unicode.IsPrint`. */
export function isPrintable(text: string): boolean {
  printablePattern ??= new RegExp(PRINTABLE, 'u');
  return printablePattern.test(text);
}

/** Quotes text or bytes like Go's `%q`, including the quotation marks. */
export function quoteGo(content: Uint8Array | string): string {
  const bytes = typeof content === 'string' ? Buffer.from(content) : content;
  asciiEscapes ??= Array.from({ length: 0x80 }, (_, code) => asciiEscape(code));
  // No byte becomes more than four.
  const out = Buffer.allocUnsafe(4 * bytes.length);
  let end = 0;
  for (let at = 0; at < bytes.length;) {
    const byte = bytes[at] as number;
    const length = byte < 0x80 ? 1 : runeLength(bytes, at);
    if (length > 1) {
      end += out.write(quoteRune(Buffer.from(bytes.subarray(at, at + length)).toString()), end);
      at += length;
      continue;
    }
    const escaped = byte < 0x80 ? asciiEscapes[byte] : `\\x${hex(byte, 2)}`;
    if (escaped === undefined) out[end++] = byte;
    else
      for (let index = 0; index < escaped.length; index++) out[end++] = escaped.charCodeAt(index);
    at++;
  }
  return `"${out.toString('utf8', 0, end)}"`;
}

/** The escapes by code; undefined for a character that stands for itself. */
let asciiEscapes: readonly (string | undefined)[] | undefined;

function asciiEscape(code: number): string | undefined {
  const isControl = code < 0x20 || code === 0x7f;
  return NAMED_ESCAPES.get(code) ?? (isControl ? `\\x${hex(code, 2)}` : undefined);
}

/** @param rune a character that is not ASCII */
function quoteRune(rune: string): string {
  const code = rune.codePointAt(0) ?? 0;
  if (isPrintable(rune)) return rune;
  return code < 0x10000 ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`;
}

/** Returns the length of the UTF-8 sequence at `at`, or 0 if it is invalid. */
function runeLength(bytes: Uint8Array, at: number): number {
  const lead = bytes[at] ?? 0;
  if (lead < 0x80) return 1;
  if (lead < 0xc2 || lead > 0xf4) return 0;
  const length = lead < 0xe0 ? 2 : lead < 0xf0 ? 3 : 4;
  const second = bytes[at + 1] ?? 0;
  // The second byte reveals overlong encodings, surrogates and code points above U+10FFFF.
  const lowest = lead === 0xe0 ? 0xa0 : lead === 0xf0 ? 0x90 : 0x80;
  const highest = lead === 0xed ? 0x9f : lead === 0xf4 ? 0x8f : 0xbf;
  if (second < lowest || second > highest) return 0;
  for (let offset = 2; offset < length; offset++) {
    if (((bytes[at + offset] ?? 0) & 0xc0) !== 0x80) return 0;
  }
  return length;
}

function hex(value: number, width: number): string {
  return value.toString(16).padStart(width, '0');
}

/** Quotes an unprintable line: paths, member names and keys may contain control characters. */
export function printable(line: string): string {
  return isPrintable(line) ? line : quoteGo(line);
}

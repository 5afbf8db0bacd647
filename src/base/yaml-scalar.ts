import { formatGoFloat } from './go-format.js';

/** Lines are broken at the first space beyond this column. */
const LINE_WIDTH = 80;

/** Words that YAML 1.1 does not read as strings. */
const RESERVED = new Set(
  (
    'y Y yes Yes YES true True TRUE on On ON n N no No NO false False FALSE off Off OFF ' +
    '~ null Null NULL .nan .NaN .NAN .inf .Inf .INF +.inf +.Inf +.INF -.inf -.Inf -.INF'
  ).split(' '),
).add('');
const DECIMAL = /^[-+]?(\.\d+|\d+(\.\d*)?)([eE][-+]?\d+)?$/;
const WITH_BASE = /^([-+]?)(0[xX][\da-fA-F]+|0[oO][0-7]+|0[bB][01]+)$/;
const BASE_60 = /^[-+]?\d[\d_]*(?::[0-5]?\d)+(?:\.[\d_]*)?$/;
const TIME =
  /^(\d{4})-(\d{1,2})-(\d{1,2})(?:[Tt](\d{1,2}):(\d{1,2}):(\d{1,2})(?:[.,]\d+)?(?:Z|[-+]\d\d:\d\d)| +(\d{1,2}):(\d{1,2}):(\d{1,2})(?:[.,]\d+)?)?$/;

/**
 * Characters that are not allowed in a plain or literal scalar: the characters that go-yaml
 * escapes, which include everything above U+FFFF, and bidirectional control characters.
 */
const SPECIAL =
  /[^\n\x20-\x7e\xa0-\ud7ff\ue000-\ufefe\uff00-\ufffd]|[\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/;
const SPECIAL_OR_QUOTED = new RegExp(`${SPECIAL.source}|["\\\\\\n]`, 'gu');
/** Matches prefixes and character sequences that have a special meaning in YAML. */
const INDICATOR = /^(?:---|\.\.\.|[#,[\]{}&*!|>'"%@`]|[-?:](?: |$))|:(?: |$)| #|^ | $/;

const ESCAPES: ReadonlyMap<string, string> = new Map([
  ['\0', '0'],
  ['\x07', 'a'],
  ['\b', 'b'],
  ['\t', 't'],
  ['\n', 'n'],
  ['\v', 'v'],
  ['\f', 'f'],
  ['\r', 'r'],
  ['\x1b', 'e'],
  ['"', '"'],
  ['\\', '\\'],
  ['\x85', 'N'],
  ['\u2028', 'L'],
  ['\u2029', 'P'],
]);

/** Formats a number so that YAML reads the same value. Integers below 1e21 are written in full. */
export function yamlNumber(value: number | bigint): string {
  if (typeof value === 'bigint' || (Number.isInteger(value) && Math.abs(value) < 1e21)) {
    return BigInt(value).toString();
  }
  if (Number.isNaN(value)) return '.nan';
  if (!Number.isFinite(value)) return value > 0 ? '.inf' : '-.inf';
  return formatGoFloat(value);
}

/** Where a scalar is written. */
export interface ScalarPlace {
  /** The number of characters that precede the scalar on its line. */
  readonly column: number;
  /** The indentation of the scalar's continuation lines. */
  readonly indent: string;
}

/**
 * Writes a text as a scalar of one or more lines: plain, quoted, or literal if it has line breaks.
 * @param place undefined for a mapping key, which is written on one line
 */
export function yamlText(text: string, place?: ScalarPlace): string {
  if (text.includes('\n')) {
    const isLiteral = !SPECIAL.test(text) && !text.includes(' \n') && !text.endsWith(' ');
    return isLiteral && place !== undefined
      ? literal(text, place.indent)
      : `"${folded(escaped(text), place, 1)}"`;
  }
  if (isOtherType(text) || SPECIAL.test(text)) return `"${folded(escaped(text), place, 1)}"`;
  if (!INDICATOR.test(text)) return folded(text, place, 0);
  return `'${folded(text.replaceAll("'", "''"), place, 1, true)}'`;
}

/**
 * Breaks a long line at single spaces, which YAML reads as spaces again. In double quotes, a
 * backslash preserves the spaces at the start of a line.
 * @param quotes the number of quotation marks before the content
 */
function folded(
  content: string,
  place: ScalarPlace | undefined,
  quotes: number,
  isSingleQuoted = false,
): string {
  if (place === undefined || place.column + quotes + content.length <= LINE_WIDTH) return content;
  const keepsSpaces = quotes === 0 || isSingleQuoted;
  let column = place.column + quotes;
  let start = 0;
  let result = '';
  for (let at = content.indexOf(' ', 1); at > 0 && at < content.length - 1;) {
    const hasNext = content[at + 1] === ' ';
    const isLong = column + at - start > LINE_WIDTH;
    if (isLong && content[at - 1] !== ' ' && !(hasNext && keepsSpaces)) {
      result += `${content.slice(start, at)}\n${place.indent}${hasNext ? '\\' : ''}`;
      start = at + 1;
      column = place.indent.length + (hasNext ? 1 : 0);
    }
    at = content.indexOf(' ', at + 1);
  }
  return result + content.slice(start);
}

function escaped(text: string): string {
  return text.replace(SPECIAL_OR_QUOTED, (character) => {
    const letter = ESCAPES.get(character);
    if (letter !== undefined) return `\\${letter}`;
    const digits = (character.codePointAt(0) ?? 0).toString(16).toUpperCase();
    if (digits.length <= 2) return `\\x${digits.padStart(2, '0')}`;
    return digits.length <= 4 ? `\\u${digits.padStart(4, '0')}` : `\\U${digits.padStart(8, '0')}`;
  });
}

function literal(text: string, indent: string): string {
  const hint = /^[ \n]/.test(text) ? '2' : '';
  const chomp = !text.endsWith('\n') ? '-' : text === '\n' || text.endsWith('\n\n') ? '+' : '';
  const lines = text.endsWith('\n') ? text.slice(0, -1) : text;
  const content = lines.replaceAll(/^(?=[^\n])/gm, indent);
  return `|${hint}${chomp}\n${content}`;
}

/** Reads an unquoted scalar as Kubernetes' tools do: 0644 is octal, and a time stays text. */
export function plainScalar(text: string): null | boolean | number | bigint | string {
  if (!isOtherType(text)) return text;
  if (/^(y|yes|true|on)$/i.test(text)) return true;
  if (/^(n|no|false|off)$/i.test(text)) return false;
  if (/^(|~|null)$/i.test(text)) return null;
  if (RESERVED.has(text)) return Number.NaN;
  const digits = text.replaceAll('_', '').replace(/^([-+]?)0(?=[0-7]+$)/, (_, sign) => `${sign}0o`);
  if (!WITH_BASE.test(digits) && !/^[-+]?\d+$/.test(digits)) {
    return DECIMAL.test(digits) ? Number(digits) : text;
  }
  const integer = BigInt(digits.replace(/^[-+]/, '')) * (digits.startsWith('-') ? -1n : 1n);
  return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
}

/** Whether YAML would read the unquoted text as a number, a time, a boolean or null. */
function isOtherType(text: string): boolean {
  if (RESERVED.has(text)) return true;
  if (!/^[-+.\d]/.test(text)) return false;
  if (BASE_60.test(text) || isTime(text)) return true;
  const digits = text.startsWith('.') ? text : text.replaceAll('_', '');
  if (DECIMAL.test(digits)) return Number.isFinite(Number(digits));
  const [, sign, magnitude] = WITH_BASE.exec(digits) ?? [];
  if (magnitude === undefined) return false;
  const bits = BigInt(magnitude).toString(2).length;
  return bits <= (sign === '' ? 64 : 63);
}

function isTime(text: string): boolean {
  const match = TIME.exec(text);
  if (match === null) return false;
  const [year = 0, month = 0, day = 0, ...clock] = match.slice(1).map((part) => Number(part ?? 0));
  const date = new Date(Date.UTC(2000, 0, 1));
  date.setUTCFullYear(year, month - 1, day);
  const isDay = date.getUTCMonth() === month - 1 && date.getUTCDate() === day;
  const [hours = 0, minutes = 0, seconds = 0] = [0, 1, 2].map((at) =>
    Math.max(clock[at] ?? 0, clock[at + 3] ?? 0),
  );
  return isDay && hours < 24 && minutes < 60 && seconds < 60;
}

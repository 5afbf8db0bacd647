import { isPlainList, type PlainValue, plainJson } from './plain-value.js';

/**
 * Matches text that a spreadsheet would treat as a formula, and text that starts with an
 * apostrophe, which would otherwise look as if it were already escaped.
 */
const FORMULA = /^(?:['\t\r]|\s*[=+\-@＝＋－＠])/;
const MONTHS_AND_DAYS =
  'jan|feb|mar|mär|apr|may|mai|jun|jul|aug|sep|oct|okt|nov|dec|dez|mon|tue|wed|thu|fri|sat|sun';
/**
 * Matches text that a spreadsheet would convert to a number, an amount, a date, a boolean or an
 * error, and might then display differently. It ignores spaces around such text.
 */
const CONVERTED = new RegExp(
  `^\\s*(?:${[
    '[\\p{Nd}\\p{Sc}.,%(\u2212]',
    '(?:[a-z]{1,3}\\p{Sc}|usd|eur|gbp|chf|jpy|cny|inr|kr|rs|zł)[\\s.-]*\\d',
    '(?:true|false|wahr|falsch|vrai|faux|verdadero|falso|#n/a|#[a-z/0]+[!?])\\s*$',
    `(?:(?:${MONTHS_AND_DAYS})\\p{L}{0,7}[\\s.,/-]*){1,2}\\d(?:[\\d\\s.,:/-]|st|nd|rd|th|[ap]m|(?:${MONTHS_AND_DAYS})\\p{L}{0,7}){0,40}$`,
    // Earlier exports have an apostrophe before all of these, which `import` must remove.
    '^(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[\\s./-]*\\d+$',
  ].join('|')})`,
  'iu',
);
/**
 * Matches characters that a terminal could interpret. Keys and values that contain them have
 * already been encoded, so this affects only other text, such as member names.
 */
const CONTROL = /(?![\n\t])[\p{Cc}\p{Cf}\u2028\u2029]/gu;
/** Matches numbers that a spreadsheet displays unchanged. */
const KEPT_NUMBER = /^(?:0|[1-9]\d{0,14})$/;

/**
 * Returns a line of a CSV file that is safe to open in a spreadsheet. Text that the spreadsheet
 * would execute or convert is prefixed with an apostrophe. To get the original text, remove one
 * leading apostrophe.
 */
export function csvLine(cells: readonly (PlainValue | undefined)[]): string {
  return `${cells.map(cell).join(',')}\n`;
}

function cell(value: PlainValue | undefined): string {
  if (value === undefined || value === null) return '';
  if (typeof value === 'string') return quoted(protectedText(value));
  if (isPlainList(value)) return quoted(protectedText(value.join(',')));
  return typeof value === 'object' ? quoted(plainJson(value)) : String(value);
}

/** Removes the apostrophe that {@link csvLine} has put before the text of a cell. */
export function unprotectedText(cell: string): string {
  return cell.startsWith("'") && needsProtection(cell.slice(1)) ? cell.slice(1) : cell;
}

function needsProtection(text: string): boolean {
  return FORMULA.test(text) || (CONVERTED.test(text) && !KEPT_NUMBER.test(text));
}

function protectedText(text: string): string {
  return (needsProtection(text) ? `'${text}` : text).replace(CONTROL, '\ufffd');
}

function quoted(text: string): string {
  return /[",\r\n]|^\s|\s$/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

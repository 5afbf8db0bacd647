import { isPlainList, type PlainValue, plainJson } from './plain-value.js';

/**
 * Matches text that a spreadsheet would treat as a formula, and text that starts with an
 * apostrophe, which would otherwise look as if it were already escaped.
 */
const FORMULA = /^['=+\-@\t\r]/;
/**
 * Matches text that a spreadsheet would convert to a number, date or boolean, and might then
 * display differently.
 */
const CONVERTED =
  /^[\d.,$%(]|^(?:true|false)$|^(?:jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*[\s./-]*\d+$/i;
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

/**
 * Reads fields from a line of JSON that may be cut off, and single fields without parsing it. No
 * parser fits: the middle of a long line is missing, and a search for one field takes a fifth of the
 * CPU time of `JSON.parse`, and less than a tenth of that of `jsonc-parser`.
 */

import type { LogFields } from './record.js';

const BACKSLASH = 0x5c;
const BARE_VALUE = /[\w.+-]+(?=[,} ])/y;
const FIELD_NAME = /[{,] ?"([\w .-]{1,60})":/g;
/** So many fields are taken from a line that is not valid JSON. etcd's longest has about 50. */
const MAX_SALVAGED_FIELDS = 100;

/** The search for each field name that the program asks for. */
const searches = new Map<string, RegExp>();

/**
 * Returns a string, number or boolean field as text. A client's key cannot pass for a field,
 * because its quotes are escaped.
 */
export function fieldIn(json: string, name: string): string | undefined {
  let search = searches.get(name);
  if (search === undefined) {
    // This is several times faster than indexOf, which stops at each of the many quotes.
    search = new RegExp(`[{, ]"${name.replace(/[^\w -]/g, '\\$&')}":`, 'g');
    searches.set(name, search);
  }
  search.lastIndex = 0;
  return search.test(json) ? valueAt(json, search.lastIndex) : undefined;
}

/** Returns all fields of an object or, if it is cut off or garbled, its simple ones as text. */
export function fieldsIn(json: string): LogFields {
  try {
    return JSON.parse(json);
  } catch {
    const names = [...json.matchAll(FIELD_NAME)].slice(0, MAX_SALVAGED_FIELDS);
    const entries = names.map((name) => [name[1], valueAt(json, name.index + name[0].length)]);
    return Object.fromEntries(entries.filter(([, value]) => value !== undefined));
  }
}

function valueAt(json: string, position: number): string | undefined {
  const start = json[position] === ' ' ? position + 1 : position;
  if (json[start] !== '"') {
    BARE_VALUE.lastIndex = start;
    return BARE_VALUE.exec(json)?.[0];
  }
  let end = json.indexOf('"', start + 1);
  while (end >= 0 && isEscaped(json, end)) end = json.indexOf('"', end + 1);
  const content = json.slice(start + 1, end < 0 ? json.length : end);
  if (!content.includes('\\')) return content;
  try {
    return JSON.parse(end < 0 ? `"${content}"` : json.slice(start, end + 1));
  } catch {
    // The line was cut within an escape sequence.
    return content.replaceAll('\\"', '"');
  }
}

function isEscaped(json: string, quote: number): boolean {
  let backslashes = 0;
  while (json.charCodeAt(quote - 1 - backslashes) === BACKSLASH) backslashes++;
  return backslashes % 2 === 1;
}

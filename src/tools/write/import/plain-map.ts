import { isPlainList, isPlainObject, type PlainObject } from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';

/** An object with one of these is a record, or a failed attempt at one. */
const RECORD_FIELD = /^(?:key|value|kvs)$/i;
/** What a script gets in place of keys if the export fails: the gateway's error, or a log line. */
const OTHER_OUTPUT = [
  ['code', 'message'],
  ['code', 'error'],
  ['level', 'ts', 'msg'],
];

export const WRITE_EMPTY = 'write "" for an empty one, or set --empty-values';

/** Whether an object maps keys to values, such as `{"/app/color": "green"}`. */
export function isPlainMap(object: PlainObject): boolean {
  const names = Object.keys(object);
  if (names.some((name) => RECORD_FIELD.test(name))) return false;
  if (isPlainObject(object.header) || isPlainObject(object.summary)) return false;
  if (OTHER_OUTPUT.some((fields) => fields.every((name) => names.includes(name)))) return false;
  // A count alone is the output of `get --count-only`.
  return names.length !== 1 || names[0] !== 'count';
}

/** Returns why the value of a key in a plain map cannot be stored, or undefined if it can. */
export function mapValueFault(key: string, value: PlainObject[string]): string | undefined {
  if (value === null) return `${shownText(key)} has no value; ${WRITE_EMPTY}`;
  if (!isPlainObject(value) && !isPlainList(value)) return undefined;
  return `the value of ${shownText(key)} is a list or a map, not text; put it in quotes, or give each key its whole name`;
}

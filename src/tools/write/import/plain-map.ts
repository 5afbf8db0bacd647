import { isPlainList, isPlainObject, type PlainObject } from '../../../base/plain-value.js';
import { shownText } from '../../../base/shown-key.js';

/*
 * A plain map is the simplest file that `import` reads: one JSON or YAML object whose names are the
 * keys, such as `{"/app/color": "green"}`. Almost any object looks like one, so this file tells
 * plain maps from records and from other output, which must not be imported as keys.
 */

/**
 * An object with a field of one of these names is meant as a record, even if it is a faulty one.
 */
const RECORD_FIELD = /^(?:key|value|kvs)$/i;
/**
 * The fields of what a failed export may leave in the file instead of keys: an error of etcd's JSON
 * gateway, or a log line.
 */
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
  // A count alone is the output of `get --count-only`, and a kind the cut-off start of that of `diff`.
  return names.length !== 1 || (names[0] !== 'count' && names[0] !== 'kind');
}

/** Returns why the value of a key in a plain map cannot be stored, or undefined if it can. */
export function mapValueFault(key: string, value: PlainObject[string]): string | undefined {
  if (value === null) return `${shownText(key)} has no value; ${WRITE_EMPTY}`;
  if (!isPlainObject(value) && !isPlainList(value)) return undefined;
  return `the value of ${shownText(key)} is a list or a map, not text; put it in quotes, or give each key its whole name`;
}

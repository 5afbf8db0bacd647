import {
  isPlainList,
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainObject,
} from '../../base/plain-value.js';

/*
 * Reads nested fields of a decoded object, as in `textAt(pod, 'spec', 'nodeName')`. A stored object
 * may be damaged or of any shape, so a missing field or a wrong type is never an error.
 */

/** Returns the member at a path of names, or undefined if there is none. */
export function valueAt(value: PlainValue | undefined, ...path: string[]): PlainValue | undefined {
  let found = value;
  for (const name of path) {
    found = isPlainObject(found) && Object.hasOwn(found, name) ? found[name] : undefined;
  }
  return found;
}

export function textAt(value: PlainValue | undefined, ...path: string[]): string | undefined {
  const found = valueAt(value, ...path);
  return typeof found === 'string' ? found : undefined;
}

/** Returns an empty list for anything but a list. */
export function listAt(value: PlainValue | undefined, ...path: string[]): readonly PlainValue[] {
  const found = valueAt(value, ...path);
  return isPlainList(found) ? found : [];
}

/** Returns an empty object for anything but an object. */
export function objectAt(value: PlainValue | undefined, ...path: string[]): PlainObject {
  const found = valueAt(value, ...path);
  return isPlainObject(found) ? found : plainObject([]);
}

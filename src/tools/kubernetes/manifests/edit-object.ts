import {
  isPlainList,
  isPlainObject,
  type PlainObject,
  type PlainValue,
  plainObject,
} from '../../../base/plain-value.js';
import { valueAt } from '../../decoding/object-fields.js';

/*
 * Helpers that return a changed copy of a decoded Kubernetes object, and leave the original as it
 * is.
 */

/** Returns a copy with some members added or replaced. A member given as undefined is removed. */
export function withMembers(
  object: PlainObject,
  members: Readonly<Record<string, PlainValue | undefined>>,
): PlainObject {
  const entries = Object.entries({ ...object, ...members });
  return plainObject(
    entries.filter((entry): entry is [string, PlainValue] => entry[1] !== undefined),
  );
}

/** Returns a copy in which `edit` has replaced the nested object at a path, if there is one. */
export function editedAt(
  object: PlainObject,
  [name, ...rest]: readonly string[],
  edit: (found: PlainObject) => PlainObject,
): PlainObject {
  if (name === undefined) return edit(object);
  const member = valueAt(object, name);
  return isPlainObject(member)
    ? withMembers(object, { [name]: editedAt(member, rest, edit) })
    : object;
}

/** Returns an object without some members of the object at a path. */
export function without(
  object: PlainObject,
  path: readonly string[],
  names: readonly string[],
): PlainObject {
  return editedAt(object, path, (found) =>
    plainObject(Object.entries(found).filter(([name]) => !names.includes(name))),
  );
}

/** Returns an object without null members, at any depth. */
export function withoutNulls(object: PlainObject): PlainObject {
  const cleaned = (value: PlainValue): PlainValue => {
    if (isPlainList(value)) return value.map(cleaned);
    return isPlainObject(value) ? withoutNulls(value) : value;
  };
  const members = Object.entries(object).filter(([, value]) => value !== null);
  return plainObject(members.map(([name, value]) => [name, cleaned(value)]));
}

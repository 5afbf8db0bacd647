import { isPlainList, isPlainObject, type PlainValue } from '../../base/plain-value.js';
import { shownText } from '../../base/shown-key.js';
import { textAt, valueAt } from '../decoding/object-fields.js';
import { fieldsOf } from '../decoding/schema.js';
import type { ConfigText } from './config-text.js';

/*
 * Says why a kubelet cannot decode the manifest of a static pod. It ignores unknown and repeated
 * fields. Whether the decoded pod is valid is not judged. A reason quotes no value.
 */

/** By the base types of `decoding/schema.ts`. */
const SCALARS: Readonly<Record<string, readonly [string, (value: PlainValue) => boolean]>> = {
  s: ['a text; a number or a boolean needs quotes', (value) => typeof value === 'string'],
  i: ['an integer', (value) => typeof value === 'bigint' || Number.isInteger(value)],
  b: ['true or false', (value) => typeof value === 'boolean'],
};
/** Other types, such as times and quantities, have a form of their own in JSON. */
const WRITTEN_AS_MAP = /^(core\/v1\.|meta\/v1\.ObjectMeta$)/;

export function manifestRefusal(manifest: ConfigText): string | undefined {
  const { objectRefusal, typed: pod } = manifest;
  if (objectRefusal !== undefined) return objectRefusal;
  if (textAt(pod, 'apiVersion') !== 'v1' || textAt(pod, 'kind') !== 'Pod')
    return 'it needs the apiVersion v1 and the kind Pod';
  const [mismatch] = mismatches(pod, 'core/v1.Pod', []);
  return mismatch;
}

function* mismatches(
  value: PlainValue | undefined,
  shape: string,
  path: readonly string[],
): Generator<string> {
  if (value === undefined || value === null) return;
  const mustBe = (what: string) => `${shownText(path.join('').slice(1))} must be ${what}`;
  const [inner, scalar] = [shape.slice(1), SCALARS[shape]];
  if (scalar !== undefined) {
    if (!scalar[1](value)) yield mustBe(scalar[0]);
  } else if (shape.startsWith('*')) {
    yield* mismatches(value, inner, path);
  } else if (shape.startsWith('[')) {
    if (!isPlainList(value)) return yield mustBe('a list');
    for (const [at, item] of value.entries()) yield* mismatches(item, inner, [...path, `[${at}]`]);
  } else if (shape.startsWith('{')) {
    if (!isPlainObject(value)) return yield mustBe('a map');
    for (const [name, item] of Object.entries(value))
      yield* mismatches(item, inner, [...path, `.${name}`]);
  } else if (WRITTEN_AS_MAP.test(shape)) {
    if (!isPlainObject(value)) return yield mustBe('a map');
    for (const { name, shape: own } of fieldsOf(shape)) {
      // The fields of a type without a name belong to the enclosing map.
      if (name === '') yield* mismatches(value, own, path);
      else yield* mismatches(valueAt(value, name), own, [...path, `.${name}`]);
    }
  }
}

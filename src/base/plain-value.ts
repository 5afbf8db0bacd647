/** A value that JSON can express. Integers beyond 2^53 are bigints. */
export type PlainValue =
  null | boolean | number | bigint | string | readonly PlainValue[] | PlainObject;

export interface PlainObject {
  readonly [name: string]: PlainValue;
}

/**
 * Creates an object from its members. The object has no prototype, so that `__proto__` is an
 * ordinary property name.
 */
export function plainObject(members: Iterable<readonly [string, PlainValue]>): PlainObject {
  const object: Record<string, PlainValue> = Object.create(null);
  for (const [name, value] of members) object[name] = value;
  return object;
}

export function isPlainObject(value: PlainValue | undefined): value is PlainObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function isPlainList(value: PlainValue | undefined): value is readonly PlainValue[] {
  return Array.isArray(value);
}

/** Whether two values are equal, whatever the order of their members. */
export function isSameValue(one: PlainValue | undefined, other: PlainValue | undefined): boolean {
  if (one === other) return true;
  if (isPlainList(one) && isPlainList(other)) {
    return one.length === other.length && one.every((item, at) => isSameValue(item, other[at]));
  }
  if (!isPlainObject(one) || !isPlainObject(other)) return false;
  const names = Object.keys(one);
  const isSame = (name: string) =>
    Object.hasOwn(other, name) && isSameValue(one[name], other[name]);
  return names.length === Object.keys(other).length && names.every(isSame);
}

/**
 * Characters that JSON allows in strings, but that can change what a terminal shows: delete, C1
 * control characters, line separators, and characters that reverse the direction of writing.
 */
const UNSAFE = /[\x7f-\x9f\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069]/g;

/** Encodes a string as JSON without characters that a terminal could interpret. */
export function safeJsonString(text: string): string {
  return JSON.stringify(text).replace(
    UNSAFE,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

/** Encodes a value as compact JSON, keeping all digits of integers. */
export function plainJson(value: PlainValue): string {
  if (typeof value === 'string') return safeJsonString(value);
  if (typeof value === 'number') return Number.isFinite(value) ? String(value) : 'null';
  if (value === null || typeof value !== 'object') return String(value);
  if (isPlainList(value)) return `[${value.map(plainJson).join(',')}]`;
  const members = Object.entries(value).map(
    ([name, member]) => `${safeJsonString(name)}:${plainJson(member)}`,
  );
  return `{${members.join(',')}}`;
}

/** Yields the text of {@link plainJson} in short parts. */
export function* plainJsonParts(value: PlainValue): Generator<string> {
  if (value === null || typeof value !== 'object') {
    yield plainJson(value);
    return;
  }
  const isList = isPlainList(value);
  let separator = '';
  yield isList ? '[' : '{';
  for (const [name, member] of isList ? value.entries() : Object.entries(value)) {
    yield isList ? separator : `${separator}${plainJson(name)}:`;
    yield* plainJsonParts(member);
    separator = ',';
  }
  yield isList ? ']' : '}';
}

/** Returns undefined if a text is not JSON. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

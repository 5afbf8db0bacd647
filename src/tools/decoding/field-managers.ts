import { readJson } from '../../base/json-value.js';
import {
  isPlainList,
  isPlainObject,
  isSameValue,
  type PlainObject,
  type PlainValue,
} from '../../base/plain-value.js';
import { listAt, objectAt, textAt, valueAt } from './object-fields.js';

/* Reads from `metadata.managedFields` who has made a change. Clients choose these names themselves. */

type Value = PlainValue | undefined;

/** A field manager, and the time that its entry names. An entry for `scale` names none. */
export interface Writer {
  readonly manager: string;
  readonly millis: number | undefined;
}

/** An entry of the managed fields, and its part of `fieldsV1` for the field that is being compared. */
interface Claim {
  readonly entry: PlainValue;
  readonly fields: PlainObject;
}

/** Returns the writer whose entry a change has renewed. Times have whole seconds, so there may be none. */
export function renewedWriter(
  before: PlainObject | undefined,
  after: PlainObject,
): Writer | undefined {
  const [old, entries] = [entriesOf(before), entriesOf(after)];
  const millis = Math.max(...[...old, ...entries].map(timeOf));
  const idOf = (entry: PlainValue) =>
    ['manager', 'operation', 'subresource'].map((field) => textAt(entry, field)).join();
  const fieldsOf = (entry: Value): number =>
    JSON.stringify(valueAt(entry, 'fieldsV1') ?? '').length;
  // The entries of the others keep their times, and can only lose fields.
  const writers = entries.filter((entry) => {
    const earlier = old.find((other) => idOf(other) === idOf(entry));
    const isRenewed = earlier === undefined || timeOf(earlier) < millis;
    return timeOf(entry) === millis && (isRenewed || fieldsOf(entry) > fieldsOf(earlier));
  });
  const [manager, other] = new Set(writers.map((entry) => textAt(entry, 'manager')));
  return manager === undefined || other !== undefined ? undefined : { manager, millis };
}

/**
 * Returns the one manager that holds every field in which two contents differ. An API server gives
 * each changed field to the writer alone. A removed field has no manager, and so tells nothing.
 * @param object the whole object after the change
 */
export function holderOfChanges(
  before: PlainObject,
  after: PlainObject,
  object: PlainObject,
): Writer | undefined {
  const claims = entriesOf(object)
    .map((entry) => ({ entry, fields: objectAt(entry, 'fieldsV1') }))
    .filter(({ fields }) => Object.keys(fields).length > 0);
  let holder: PlainValue | undefined;
  for (const [claim, rival] of claimsOfChanges(before, after, claims)) {
    holder ??= claim?.entry;
    if (claim === undefined || rival !== undefined || claim.entry !== holder) return undefined;
  }
  const manager = textAt(holder, 'manager');
  return holder && manager ? { manager, millis: timeOf(holder) || undefined } : undefined;
}

/** Yields the claims on each field that differs. */
function* claimsOfChanges(
  before: Value,
  after: Value,
  claims: readonly Claim[],
): Generator<readonly Claim[]> {
  if (isSameValue(before, after)) return;
  // A list or mapping without managed members is held as a whole.
  const hasMembers = claims.some(({ fields }) => Object.keys(fields).some((name) => name !== '.'));
  if (after === undefined) {
    yield [];
  } else if (hasMembers && isPlainObject(after)) {
    for (const name of Object.keys({ ...objectAt(before), ...after })) {
      const inner = within(claims, (step) => step === `f:${name}`);
      yield* claimsOfChanges(valueAt(before, name), valueAt(after, name), inner);
    }
  } else if (hasMembers && isPlainList(after)) {
    const old = listAt(before);
    if (after.length < old.length) yield [];
    for (const item of after.filter((one) => !old.some((other) => isSameValue(one, other)))) {
      const steps = claims.flatMap(({ fields }) => Object.keys(fields));
      const step = steps.find((each) => namesItem(each, item));
      const earlier = old.find((other) => step !== undefined && namesItem(step, other));
      const inner = within(claims, (each) => each === step);
      yield* claimsOfChanges(earlier, item, inner);
    }
  } else {
    yield claims;
  }
}

function within(claims: readonly Claim[], isStep: (step: string) => boolean): Claim[] {
  return claims.flatMap(({ entry, fields }) =>
    Object.keys(fields)
      .filter(isStep)
      .map((step) => ({ entry, fields: objectAt(fields, step) })),
  );
}

/** `k:{"name":"app"}` names an item by some of its fields, and `v:"text"` by its value. */
function namesItem(step: string, item: PlainValue): boolean {
  const named = /^[kv]:/.test(step) ? readJson(`[${step.slice(2)}]`)?.value : undefined;
  const [id] = listAt(named);
  if (!isPlainObject(id)) return id !== undefined && isSameValue(id, item);
  return Object.entries(id).every(([name, value]) => isSameValue(valueAt(item, name), value));
}

function entriesOf(object: PlainObject | undefined): readonly PlainValue[] {
  return listAt(object, 'metadata', 'managedFields');
}

function timeOf(entry: PlainValue): number {
  return Date.parse(textAt(entry, 'time') ?? '') || 0;
}

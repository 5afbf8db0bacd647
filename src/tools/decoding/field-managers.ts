import { readJson } from '../../base/json-value.js';
import {
  isPlainList,
  isPlainObject,
  isSameValue,
  type PlainObject,
  type PlainValue,
} from '../../base/plain-value.js';
import { listAt, objectAt, textAt, valueAt } from './object-fields.js';

/*
 * Works out who has made a change of a Kubernetes object, from `metadata.managedFields`. There the
 * API server keeps an entry for each client ("field manager", such as `kubectl-edit` or `helm`),
 * with the fields that the client has set and the time of its last write. Clients choose their
 * names themselves, so a name is a hint and no proof.
 */

type Value = PlainValue | undefined;

/** A field manager, and the time in its entry. An entry for the subresource `scale` has no time. */
export interface Writer {
  readonly manager: string;
  readonly millis: number | undefined;
}

/**
 * A manager's claim to the field that is being compared: its whole entry in `managedFields`, and
 * the part of the entry's `fieldsV1` tree that describes this field.
 */
interface Claim {
  readonly entry: PlainValue;
  readonly fields: PlainObject;
}

/**
 * Returns the writer of a change, judging by the times in `managedFields`: the writer is the one
 * manager whose entry has just received the newest time. The times have whole seconds, so two
 * writes within a second may leave the writer unknown.
 */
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
  // A write leaves the times of the other managers' entries alone, and can only take fields from
  // them. So an entry that has gained fields is the writer's, even if its time is unchanged because
  // the manager wrote twice within one second.
  const writers = entries.filter((entry) => {
    const earlier = old.find((other) => idOf(other) === idOf(entry));
    const isRenewed = earlier === undefined || timeOf(earlier) < millis;
    return timeOf(entry) === millis && (isRenewed || fieldsOf(entry) > fieldsOf(earlier));
  });
  const [manager, other] = new Set(writers.map((entry) => textAt(entry, 'manager')));
  return manager === undefined || other !== undefined ? undefined : { manager, millis };
}

/**
 * Returns the writer of a change, as the one manager that holds all changed fields. This works
 * because an API server gives each changed field to its writer alone. A removed field has no
 * manager, so a change that removes one has no known writer.
 * @param before the compared part of the object before the change
 * @param after the same part after the change
 * @param object the whole object after the change, with its `managedFields`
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

/** Yields, for each field that differs, the claims to it. The list is empty for a removed field. */
function* claimsOfChanges(
  before: Value,
  after: Value,
  claims: readonly Claim[],
): Generator<readonly Claim[]> {
  if (isSameValue(before, after)) return;
  // If no claim names a member of this list or map, managers can only hold it as a whole.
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

/** Narrows claims to a member of the field. A step is a name in `fieldsV1`, such as `f:spec`. */
function within(claims: readonly Claim[], isStep: (step: string) => boolean): Claim[] {
  return claims.flatMap(({ entry, fields }) =>
    Object.keys(fields)
      .filter(isStep)
      .map((step) => ({ entry, fields: objectAt(fields, step) })),
  );
}

/**
 * Whether a step of `fieldsV1` means an item of a list. `k:{"name":"app"}` identifies an item by
 * some of its fields, and `v:"text"` by its value.
 */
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

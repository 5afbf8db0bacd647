/**
 * Says what one change of a key did: which fields it changed, when, who made it, and whether it is
 * routine, such as a heartbeat. `history`, the plans of `revert` and the web page of `ui` all show
 * this summary.
 */

import { plainJson } from '../../base/plain-value.js';
import type { DecodedValue, DecodeOptions } from '../decoding/decode-value.js';
import { progressOf } from '../decoding/heartbeats.js';
import {
  HEARTBEATS,
  routineOfChange,
  routineOfKey,
  userContent,
  writerOf,
} from '../decoding/routine-changes.js';
import {
  areSameBytes,
  type MarkedKeyValue,
  shownObject,
  textOf,
} from '../decoding/secret-value.js';
import type { RevisionSpan } from '../sources/source.js';
import { type Chronology, narrowed, type TimeBounds } from '../sources/time/chronology.js';
import { type ChangeFacts, changeFacts, type MarkedChange } from './change-facts.js';
import { changedFields, type FieldDifference, fieldText, structureOf } from './changed-fields.js';

/** Maximum number of fields that are listed for one change. */
const MAX_FIELDS = 50;
/**
 * The managed fields of a Kubernetes object record who wrote it, and when. If that time is more
 * than this many milliseconds before the revision was made, somebody has written an old copy of the
 * object back, as a restore does. The recorded writer did not make that change, and is not shown.
 */
const RESTORED_MILLIS = 5000;
/**
 * A key counts as changing often if its previous write was at most `millis` ago, or if it has at
 * least `versions` versions.
 */
const OFTEN = { millis: 120_000, versions: 100 };
/**
 * A key needs this many versions to count as changing often. One or two quick writes do not show
 * that a program keeps writing it.
 */
const MIN_BEATING_VERSIONS = 3;

/** The path under which a change of a key's lease is listed among its fields. */
export const LEASE_FIELD = '(lease)';

interface ChangedField {
  /** Empty for the whole value. */
  readonly path: string;
  /**
   * The value before the change; `after` is the one after it. Undefined if the field did not exist
   * then. Control characters are not yet escaped.
   */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

/** What a change did, when, and by whom. */
export interface ChangeSummary {
  readonly revision: number;
  readonly key: Buffer;
  readonly action: 'created' | 'changed' | 'deleted';
  readonly time: TimeBounds;
  /**
   * Set if this is no single change, but the net change across a gap: the difference between the
   * states before and after these revisions, whose changes no source has.
   */
  readonly gap?: RevisionSpan | undefined;
  /** The user of etcd who made the change. Only a write-ahead log records that. */
  readonly user: string | undefined;
  /** The field manager that Kubernetes has noted. Clients choose that name themselves. */
  readonly manager: string | undefined;
  /** Empty for a creation or deletion, and if the earlier value is compacted. */
  readonly fields: readonly ChangedField[];
  /** The number of changed fields that are not listed. */
  readonly moreFields: number;
  readonly facts: ChangeFacts;
  /**
   * Set for heartbeats and bookkeeping: the name under which they are counted, such as
   * `compactions`.
   */
  readonly routine: string | undefined;
}

export interface DescribeOptions {
  readonly chronology?: Chronology | undefined;
  readonly decoding?: DecodeOptions | undefined;
}

/** The objects that a change has replaced and written; undefined where there is none. */
type Sides = Readonly<Record<'before' | 'after', DecodedValue | undefined>>;

export function decodedSides(change: MarkedChange, decoding: DecodeOptions = {}): Sides {
  const { isDelete, keyValue, previous } = change;
  const { key, value } = keyValue;
  return {
    before: previous && shownObject(key, previous.value, decoding),
    after: isDelete
      ? undefined
      : shownObject(key, value, { ...decoding, earlier: previous?.value }),
  };
}

export function describeChange(
  change: MarkedChange,
  { chronology, decoding }: DescribeOptions,
  { before, after }: Sides = decodedSides(change, decoding),
): ChangeSummary {
  const { isDelete, keyValue, previous, origin, gap } = change;
  const { key, modRevision: revision, version } = keyValue;
  const bounds =
    gap && isDelete
      ? chronology?.certainBoundsOf(gap.from, gap.to)
      : chronology?.boundsOf(revision);
  const time = narrowed(bounds ?? { notBefore: undefined, notAfter: undefined }, change.time);
  const isNew = gap ? keyValue.createRevision >= gap.from : version === 1;
  const isUpdate = !isDelete && previous !== undefined;
  const isKnown = isUpdate || version === 1;
  const writer = after && isKnown ? writerOf(before?.object, after.object) : undefined;
  const { routine, differences } =
    before || after
      ? compareObjects(key, { before, after })
      : comparePlainValues(change, time, chronology);
  const isRestored = (writer?.millis ?? Infinity) < (time.notBefore ?? 0) - RESTORED_MILLIS;
  return {
    revision,
    key,
    action: isDelete ? 'deleted' : isNew ? 'created' : 'changed',
    time,
    ...(gap && { gap }),
    user: origin?.user || undefined,
    manager: isRestored ? undefined : writer?.manager,
    fields: differences.slice(0, MAX_FIELDS).map(changedField),
    moreFields: Math.max(0, differences.length - MAX_FIELDS),
    facts: changeFacts(change, (before ?? after) !== undefined),
    routine,
  };
}

function changedField({ path, before, after }: FieldDifference): ChangedField {
  const [old, current] = [fieldText(before), fieldText(after)];
  // Only JSON tells the number 80 from the string "80".
  if (old === current && before !== after && before !== undefined && after !== undefined)
    return { path, before: plainJson(before), after: plainJson(after) };
  return { path, before: old, after: current };
}

interface Comparison {
  /** See {@link ChangeSummary.routine}. */
  readonly routine: string | undefined;
  readonly differences: readonly FieldDifference[];
}

/**
 * Compares two versions of a Kubernetes object. Its status is shown only if nothing else differs.
 */
function compareObjects(key: Buffer, { before, after }: Sides): Comparison {
  const isReadable = ![before, after].some((side) => side?.storage === 'encrypted' || side?.damage);
  const routine =
    routineOfKey(key) ?? (isReadable ? routineOfChange(before?.object, after?.object) : undefined);
  if (!before || !after) return { routine, differences: [] };
  const differences = [...changedFields(userContent(before.object), userContent(after.object))];
  if (differences.length > 0) return { routine, differences };
  const ofStatus = changedFields(before.object.status, after.object.status, 'status');
  return { routine, differences: [...ofStatus] };
}

/** Compares two versions of a key that holds no Kubernetes object. */
function comparePlainValues(
  { isDelete, keyValue, previous }: MarkedChange,
  time: TimeBounds,
  chronology: Chronology | undefined,
): Comparison {
  const routine = routineOfKey(keyValue.key);
  if (isDelete || previous === undefined) return { routine, differences: [] };
  const differences = valueDifferences(previous, keyValue);
  if (routine !== undefined) return { routine, differences };
  if (differences.length === 0) return { routine: 'puts of the same value', differences };
  const isBeat = isHeartbeat(previous, keyValue, time, chronology);
  return { routine: isBeat ? HEARTBEATS : undefined, differences };
}

/**
 * Whether a program has written a plain key only to show that it is alive, as Patroni (a manager of
 * PostgreSQL clusters) does. Such a write does nothing but raise numbers in the value. People raise
 * numbers too, so the key must also look like a program's: it has a lease, or it changes often. One
 * of these two signs is enough if the numbers are times, or too large for a person to type. For any
 * other numbers, both are needed.
 */
function isHeartbeat(
  before: MarkedKeyValue,
  after: MarkedKeyValue,
  time: TimeBounds,
  chronology: Chronology | undefined,
): boolean {
  const isLeased = before.lease !== 0n && after.lease === before.lease;
  if (before.lease !== after.lease || (!isLeased && after.version < MIN_BEATING_VERSIONS))
    return false;
  const earlier = chronology?.boundsOf(before.modRevision).notBefore ?? 0;
  const changesOften =
    after.version >= OFTEN.versions ||
    (after.version >= MIN_BEATING_VERSIONS &&
      (time.notBefore ?? Infinity) - earlier <= OFTEN.millis);
  if (!isLeased && !changesOften) return false;
  const [old, current] = [textOf(before.value), textOf(after.value)];
  const progress = old && current ? progressOf(old, current) : undefined;
  return progress === 'clocks' || (progress === 'counters' && isLeased && changesOften);
}

function valueDifferences(before: MarkedKeyValue, after: MarkedKeyValue): FieldDifference[] {
  const [old, current] = [before, after].map(({ lease }) =>
    lease === 0n ? undefined : BigInt.asUintN(64, lease).toString(16),
  );
  const leases = old === current ? [] : [{ path: LEASE_FIELD, before: old, after: current }];
  if (areSameBytes(before.value, after.value)) return leases;
  const texts = [textOf(before.value), textOf(after.value)];
  const [left, right] = texts.map((text) => (text === undefined ? text : structureOf(text)));
  const fields = left === undefined || right === undefined ? [] : [...changedFields(left, right)];
  if (fields.length > 0) return [...fields, ...leases];
  const shown = (text: string | undefined, { value }: MarkedKeyValue) =>
    text ?? `<${value.length} bytes>`;
  const [was, is] = [shown(texts[0], before), shown(texts[1], after)];
  const told = was === is ? `<${after.value.length} bytes, changed>` : is;
  return [{ path: '', before: was, after: told }, ...leases];
}

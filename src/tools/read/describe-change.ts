import { plainText } from '../../base/shown-key.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { type DecodedValue, type DecodeOptions, decodeValue } from '../decoding/decode-value.js';
import { progressOf } from '../decoding/heartbeats.js';
import {
  HEARTBEATS,
  routineOfChange,
  routineOfKey,
  userContent,
  writerOf,
} from '../decoding/routine-changes.js';
import type { OriginalChange } from '../sources/change-origins.js';
import type { RevisionSpan } from '../sources/source.js';
import { narrowed, type TimeBounds, type Timeline } from '../sources/time/timeline.js';
import { changedFields, type FieldDifference, fieldText, structureOf } from './changed-fields.js';

/** Maximum number of fields that are listed for one change. */
const MAX_FIELDS = 50;
/** Managed fields that are this much older than their revision were restored with it, in ms. */
const RESTORED_MILLIS = 5000;
/** A key beats if it is written again within this time, in ms, or else if it has this many versions. */
const BEAT = { millis: 120_000, versions: 100 };
/** A key with fewer versions than this has not shown that it keeps changing. */
const MIN_BEATING_VERSIONS = 3;

interface ChangedField {
  /** Empty for the whole value. */
  readonly path: string;
  /** Not escaped. Undefined if that side lacks the field. */
  readonly before: string | undefined;
  readonly after: string | undefined;
}

/** What a change did, when, and by whom. */
export interface ChangeSummary {
  readonly revision: number;
  readonly key: Buffer;
  readonly action: 'created' | 'changed' | 'deleted';
  readonly time: TimeBounds;
  /** Set if this is the net difference across a gap. */
  readonly gap?: RevisionSpan | undefined;
  /** The user of etcd, which only a log tells. */
  readonly user: string | undefined;
  /** The field manager that Kubernetes has noted. Clients choose that name themselves. */
  readonly manager: string | undefined;
  /** Empty for a creation or deletion, and if the earlier value is compacted. */
  readonly fields: readonly ChangedField[];
  /** The number of changed fields that are not listed. */
  readonly moreFields: number;
  /** Set for heartbeats and bookkeeping: a plural by which they are counted. */
  readonly routine: string | undefined;
}

export interface DescribeOptions {
  readonly timeline?: Timeline | undefined;
  readonly decoding?: DecodeOptions | undefined;
}

/** The objects that a change has replaced and written; undefined where there is none. */
type Sides = Readonly<Record<'before' | 'after', DecodedValue | undefined>>;

export function decodedSides(change: OriginalChange, decoding: DecodeOptions = {}): Sides {
  const { isDelete, keyValue, previous } = change;
  const { key, value } = keyValue;
  return {
    before: previous && decodeValue(key, previous.value, decoding),
    after: isDelete
      ? undefined
      : decodeValue(key, value, { ...decoding, earlier: previous?.value }),
  };
}

export function describeChange(
  change: OriginalChange,
  { timeline, decoding }: DescribeOptions,
  { before, after }: Sides = decodedSides(change, decoding),
): ChangeSummary {
  const { isDelete, keyValue, previous, origin, gap } = change;
  const { key, modRevision: revision, version } = keyValue;
  const bounds =
    gap && isDelete ? timeline?.certainBoundsOf(gap.from, gap.to) : timeline?.boundsOf(revision);
  const time = narrowed(bounds ?? { notBefore: undefined, notAfter: undefined }, change.time);
  const isNew = gap ? keyValue.createRevision >= gap.from : version === 1;
  const isUpdate = !isDelete && previous !== undefined;
  const isKnown = isUpdate || version === 1;
  const writer = after && isKnown ? writerOf(before?.object, after.object) : undefined;
  let routine: string | undefined;
  let differences: FieldDifference[] = [];
  if (before || after) {
    const isOpen = ![before, after].some((side) => side?.storage === 'encrypted' || side?.damage);
    routine =
      routineOfKey(key) ?? (isOpen ? routineOfChange(before?.object, after?.object) : undefined);
    if (before && after) {
      differences = [...changedFields(userContent(before.object), userContent(after.object))];
      if (differences.length === 0)
        differences = [...changedFields(before.object.status, after.object.status, 'status')];
    }
  } else {
    routine = routineOfKey(key);
    if (isUpdate) differences = valueDifferences(previous, keyValue);
    if (isUpdate && differences.length === 0) routine ??= 'puts of the same value';
    else if (isUpdate && isHeartbeat(previous, keyValue, time, timeline)) routine ??= HEARTBEATS;
  }
  const isRestored = (writer?.millis ?? Infinity) < (time.notBefore ?? 0) - RESTORED_MILLIS;
  return {
    revision,
    key,
    action: isDelete ? 'deleted' : isNew ? 'created' : 'changed',
    time,
    ...(gap && { gap }),
    user: origin?.user || undefined,
    manager: isRestored ? undefined : writer?.manager,
    fields: differences.slice(0, MAX_FIELDS).map((field) => ({
      ...field,
      before: fieldText(field.before),
      after: fieldText(field.after),
    })),
    moreFields: Math.max(0, differences.length - MAX_FIELDS),
    routine,
  };
}

/**
 * Whether a change only moves a key's clocks and positions forward. People raise numbers too, so a key
 * without a lease must also keep doing that, and other numbers count only in a key that has both signs.
 */
function isHeartbeat(
  before: KeyValue,
  after: KeyValue,
  time: TimeBounds,
  timeline: Timeline | undefined,
): boolean {
  const isLeased = before.lease !== 0n && after.lease === before.lease;
  if (before.lease !== after.lease || (!isLeased && after.version < MIN_BEATING_VERSIONS))
    return false;
  const earlier = timeline?.boundsOf(before.modRevision).notBefore ?? 0;
  const isFrequent =
    after.version >= BEAT.versions ||
    (after.version >= MIN_BEATING_VERSIONS &&
      (time.notBefore ?? Infinity) - earlier <= BEAT.millis);
  if (!isLeased && !isFrequent) return false;
  const [old, current] = [plainText(before.value), plainText(after.value)];
  const progress = old && current ? progressOf(old, current) : undefined;
  return progress === 'clocks' || (progress === 'counters' && isLeased && isFrequent);
}

function valueDifferences(before: KeyValue, after: KeyValue): FieldDifference[] {
  const [old, current] = [before, after].map(({ lease }) =>
    lease === 0n ? undefined : BigInt.asUintN(64, lease).toString(16),
  );
  const leases = old === current ? [] : [{ path: '(lease)', before: old, after: current }];
  if (before.value.equals(after.value)) return leases;
  const texts = [plainText(before.value), plainText(after.value)];
  const [left, right] = texts.map((text) => (text === undefined ? text : structureOf(text)));
  const fields = left === undefined || right === undefined ? [] : [...changedFields(left, right)];
  if (fields.length > 0) return [...fields, ...leases];
  const shown = (text: string | undefined, { value }: KeyValue) =>
    text ?? `<${value.length} bytes>`;
  return [{ path: '', before: shown(texts[0], before), after: shown(texts[1], after) }, ...leases];
}

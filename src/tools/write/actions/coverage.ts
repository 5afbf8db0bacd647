import { keyText } from '../../../base/bytes.js';
import { boundsOf, isWithin } from '../../../base/range-bounds.js';
import type { RestorePlan } from '../../kubernetes/objects/object-restore-plan.js';
import { type KeySource, prefixRange, type SourceRange } from '../../sources/source.js';
import type { SourceState } from '../../sources/source-diff.js';
import type { RevertPlan } from '../revert-plan.js';
import { type ActionChange, isDeletion } from './action.js';
import { MAX_READ_CHANGES } from './window-reader.js';

/*
 * `left-out.ts` looks for the parts of actions that a write does not take back, and for that it
 * must know which changes the write does take back. That is the write's coverage. This file works
 * it out for each of the three sorts of plans: a revert, a restore of objects, and a restore of a
 * range of keys.
 */

/** What a write takes back. */
export interface Coverage {
  /** The revision of each change that is taken back. */
  readonly revisions: readonly number[];
  /** Whether the user has selected a change. */
  isChosen(change: ActionChange): boolean;
  /**
   * Whether the plan deals with a change although the user has not selected it. The restore of a
   * namespace, for example, also brings back the objects in it.
   */
  comesAlong(change: ActionChange): boolean;
  /**
   * Whether the write takes back only deletions, so that other changes are not reported as left
   * out.
   */
  readonly onlyDeletions: boolean;
}

export function revertCoverage({ touched, objects, options }: RevertPlan): Coverage {
  return {
    revisions: [...touched.values()].flatMap(({ changeRanges }) =>
      changeRanges.map(({ last }) => last),
    ),
    isChosen: ({ key, first, last }) =>
      touched.get(keyText(key))?.changeRanges.some((one) => one.base < last && first <= one.last) ??
      false,
    comesAlong: comesWith(objects.restore),
    onlyDeletions: options.onlyDeletions === true,
  };
}

/**
 * Returns the coverage of a restore of objects. Its plan names no deletions, but only the revision
 * from which each object is taken. The restore therefore takes back, for each object, the first
 * deletion in `source` after that revision.
 */
export async function objectsCoverage(plan: RestorePlan, source: KeySource): Promise<Coverage> {
  const deleted = [...plan.writes.keys()].filter(
    (one) => plan.overwrites.get(one)?.kind !== 'update',
  );
  const states = new Map(deleted.map((one) => [keyText(one.keyValue.key), one.revision]));
  const revision = [...states.values()].reduce((least, one) => Math.min(least, one), Infinity);
  const range = prefixRange(plan.now.keyOf(''));
  const unseen = new Map(states);
  const revisions: number[] = [];
  const keyFilter = (key: Buffer): boolean => states.has(keyText(key));
  for await (const { key, modRevision } of deletionsAfter({ source, revision }, range, keyFilter)) {
    if (modRevision <= (unseen.get(keyText(key)) ?? Infinity)) continue;
    revisions.push(modRevision);
    unseen.delete(keyText(key));
    if (unseen.size === 0) break;
  }
  return {
    revisions,
    isChosen: (change) =>
      isDeletion(change) && change.last > (states.get(keyText(change.key)) ?? Infinity),
    comesAlong: comesWith(plan),
    onlyDeletions: true,
  };
}

/** A restore of a range of keys takes back the deletions in that range after the restored state. */
export async function rangeCoverage(state: SourceState, range: SourceRange): Promise<Coverage> {
  const revisions: number[] = [];
  for await (const { modRevision } of deletionsAfter(state, range)) {
    if (revisions.push(modRevision) > MAX_READ_CHANGES) break;
  }
  const bounds = boundsOf(range);
  return {
    revisions,
    isChosen: (change) =>
      isDeletion(change) && change.last > state.revision && isWithin(keyText(change.key), bounds),
    comesAlong: () => false,
    onlyDeletions: true,
  };
}

/** An object needs no further warning if the plan restores it, or already says why it does not. */
function comesWith(plan: RestorePlan | undefined): Coverage['comesAlong'] {
  const findings = plan ? [...plan.leftOut, ...plan.refused, ...plan.dependencies] : [];
  const objects = [...(plan?.writes.keys() ?? []), ...findings.map(({ object }) => object)];
  const keys = new Set(objects.map(({ keyValue }) => keyText(keyValue.key)));
  return (change) => isDeletion(change) && keys.has(keyText(change.key));
}

async function* deletionsAfter(
  { source, revision }: SourceState,
  range: SourceRange,
  keyFilter?: (key: Buffer) => boolean,
) {
  const { current: to, compacted } = await source.revisions();
  const from = Math.max(revision, compacted) + 1;
  if (from > to) return;
  for await (const changes of source.changes({ range, from, to, keyFilter, acceptsLoss: true })) {
    for (const { isDelete, keyValue } of changes) if (isDelete) yield keyValue;
  }
}

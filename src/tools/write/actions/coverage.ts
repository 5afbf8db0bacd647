import { keyText } from '../../../base/bytes.js';
import { boundsOf, isWithin } from '../../../base/range-bounds.js';
import type { RestorePlan } from '../../kubernetes/objects/object-restore-plan.js';
import { type KeySource, prefixRange, type SourceRange } from '../../sources/source.js';
import type { SourceState } from '../../sources/source-diff.js';
import type { RevertPlan } from '../revert-plan.js';
import { type ActionChange, isDeletion } from './action.js';
import { MAX_READ_CHANGES } from './window-reader.js';

/** What a write takes back. */
export interface Coverage {
  /** The revision of each of those changes. */
  readonly revisions: readonly number[];
  /** Whether the user has selected a change. */
  isChosen(change: ActionChange): boolean;
  /** Whether the plan deals with it without its being selected, as with the contents of a namespace. */
  comesAlong(change: ActionChange): boolean;
  /** Whether the write is only about deletions. */
  readonly onlyDeletions: boolean;
}

export function revertCoverage({ touched, objects, options }: RevertPlan): Coverage {
  return {
    revisions: [...touched.values()].flatMap(({ stretches }) => stretches.map(({ last }) => last)),
    isChosen: ({ key, first, last }) =>
      touched.get(keyText(key))?.stretches.some((one) => one.base < last && first <= one.last) ??
      false,
    comesAlong: comesWith(objects.restore),
    onlyDeletions: options.onlyDeletions === true,
  };
}

/** @param source that of the objects */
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

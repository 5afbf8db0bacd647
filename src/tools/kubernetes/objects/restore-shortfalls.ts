import type { Shortfall } from '../../../base/shortfall.js';
import { CHANGED, EXISTS_AGAIN, type Finding, type RestorePlan } from './object-restore-plan.js';
import type { RestoreResult } from './object-writer.js';
import { unmetDependencies } from './restore-objects.js';
import { type StoredObject, summaryOf } from './stored-object.js';

/**
 * Returns what a restore of objects leaves undone.
 * @param result if undefined, the answer is what the plan would leave undone
 */
export function restoreShortfalls(plan: RestorePlan, result?: RestoreResult): Shortfall[] {
  const objectsOf = (findings: readonly Finding[]) => findings.map(({ object }) => object);
  const isConflict = ({ reason }: Finding) => reason === EXISTS_AGAIN || reason === CHANGED;
  const failed = [...plan.refused.filter((each) => !isConflict(each)), ...(result?.failed ?? [])];
  const unmet = unmetDependencies(plan);
  const next =
    unmet.length > 0
      ? 'to restore what is needed too, repeat the command with --with-dependencies'
      : 'remove the causes and repeat the command; it keeps what is already there';
  const conflicts = [...objectsOf(plan.refused.filter(isConflict)), ...plan.changed];
  return [
    ...shortfallOf('conflict', 'in conflict', conflicts, displacedHint(plan)),
    ...shortfallOf('not-written', 'not restored', objectsOf(failed), next),
    ...shortfallOf('not-written', 'cannot work', objectsOf(plan.impaired), next),
    ...shortfallOf('not-written', 'needed, but not selected', unmet, next),
  ];
}

function shortfallOf(
  kind: Shortfall['kind'],
  what: string,
  objects: readonly StoredObject[],
  hint: string | undefined,
): Shortfall[] {
  return objects.length === 0 ? [] : [{ kind, text: `${what}: ${summaryOf(objects)}`, hint }];
}

/**
 * If a new object has taken the name of an old one, the user may delete the new one and repeat the
 * command. Without `--rev`, the command would then undo the last deletion, which is that of the new
 * object, so the hint names the flag.
 */
function displacedHint({ refused }: RestorePlan): string | undefined {
  const displaced = refused.filter(({ reason }) => reason === EXISTS_AGAIN);
  const [revision, other] = new Set(displaced.map(({ object }) => object.revision));
  if (revision === undefined) return undefined;
  const flag = other === undefined ? `--rev ${revision}` : '--rev';
  return `if you delete an object that exists again, repeat the command with ${flag}, or the new object may come back\ndeleting an object also deletes what it owns or contains, and may erase the volumes of such claims`;
}

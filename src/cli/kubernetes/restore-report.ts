import { counted } from '../../base/counted.js';
import { addTo } from '../../base/maps.js';
import type { PlainObject } from '../../base/plain-value.js';
import { shownText } from '../../base/shown-key.js';
import {
  CHANGED,
  type Finding,
  type RestorePlan,
} from '../../tools/kubernetes/objects/object-restore-plan.js';
import type { RestoreResult } from '../../tools/kubernetes/objects/object-writer.js';
import {
  countsOf,
  MAX_NAMED,
  NAMESPACES,
  type StoredObject,
  shownObject,
  summaryOf,
} from '../../tools/kubernetes/objects/stored-object.js';
import type { ObjectReport } from '../../tools/write/write-report.js';

/*
 * The text and the JSON with which `undelete`, `revert` and `backup restore` report on Kubernetes
 * objects: the plan with its steps, the objects that are kept, left out or refused, and the result.
 */

/**
 * Returns a plan as text: the steps in which the objects are written, followed by
 * {@link remarksText}.
 * @param listsAll whether to name every object that is to be written
 */
export function planText(source: string, plan: RestorePlan, listsAll: boolean): string {
  const objects = [...plan.writes.keys()];
  const revisions = [...new Set(objects.map(({ revision }) => revision))].sort((a, b) => a - b);
  const when =
    revisions.length === 1
      ? `revision ${revisions[0]}`
      : `revisions ${revisions[0]} to ${revisions.at(-1)}`;
  const lines = [
    objects.length === 0
      ? 'Plan: no objects to write'
      : `Plan: ${objectCount(objects.length)} from ${when} of ${source}`,
  ];
  for (const [index, step] of plan.steps.entries()) {
    lines.push(`  step ${index + 1}: ${countsOf(step.flat())}`);
    for (const object of listsAll ? step.flat() : []) {
      lines.push(`    ${plan.writes.get(object) === 0 ? '+' : '~'} ${shownObject(object)}`);
    }
  }
  const replaced = objects.filter((object) => plan.writes.get(object) !== 0);
  if (replaced.length > 0) lines.push(`Overwritten: ${summaryOf(replaced)}`);
  const served = servedObjects(plan);
  if (served.length > 0) lines.push(`Through the API server: ${summaryOf(served)}`);
  return linesText([lines]) + remarksText(plan);
}

/**
 * Returns the remarks on a plan: which objects are already there, left out, needed or refused, and
 * the warnings.
 */
export function remarksText(plan: RestorePlan): string {
  const lines: string[] = [];
  const changed = new Set(plan.changed);
  const unchanged = plan.present.filter((object) => !changed.has(object));
  if (unchanged.length > 0) lines.push(`Already there: ${summaryOf(unchanged)}`);
  if (changed.size > 0) lines.push(`Changed since: ${summaryOf(plan.changed)}: ${CHANGED}`);
  const dependencies = plan.dependencies.map(({ object, neededBy }) => {
    const need = `${shownObject(object)}, for ${shownObject(neededBy)}`;
    return `${plan.writes.has(object) ? 'Also restored' : 'Needed, but not selected'}: ${need}`;
  });
  return linesText([
    lines,
    findingLines('Left out', plan.leftOut),
    dependencies,
    findingLines('Warning', plan.warnings),
    findingLines('Cannot work', plan.impaired),
    findingLines('Not restored', plan.refused),
  ]);
}

export function resultText({ replaced, failed }: RestoreResult): string {
  return linesText([findingLines('Left out', replaced), findingLines('Not restored', failed)]);
}

export function objectCount(count: number): string {
  return counted(count, 'object');
}

/**
 * Returns the warning for a restore of a range of keys, which names the namespaces that it touches.
 * Such a restore also brings back objects that were deleted on purpose.
 */
export function namespacesWarning(plan: RestorePlan): string {
  const all = [...plan.writes.keys()].map(({ directory, namespace, name }) =>
    directory === NAMESPACES ? name : namespace,
  );
  const names = [...new Set(all)].filter((name) => name !== '').sort();
  if (names.length === 0) return '';
  const shown = names.slice(0, MAX_NAMED).map(shownText);
  const list = `${shown.join(', ')}${names.length > MAX_NAMED ? ', ...' : ''}`;
  const count = counted(names.length, 'Kubernetes namespace');
  return `Warning: these keys touch ${count} (${list}), and include what was deleted on purpose; --namespace, --kind and --name select objects\n`;
}

/** Returns the report in the form that `-w json` prints. */
export function reportObject(report: ObjectReport): PlainObject {
  const { source, plan, result } = report;
  const findings = (list: readonly Finding[]) =>
    list.map(({ object, reason }) => ({ ...objectOf(object), reason }));
  return {
    source,
    complete: report.isComplete,
    dry_run: result === undefined,
    restored: result?.restored.length ?? 0,
    steps: plan.steps.map((step) => step.flat().map(objectOf)),
    through_api_server: servedObjects(plan).map(objectOf),
    present: plan.present.length,
    changed: plan.changed.map(objectOf),
    left_out: findings([...plan.leftOut, ...(result?.replaced ?? [])]),
    dependencies: plan.dependencies.map(({ object, neededBy }) => ({
      ...objectOf(object),
      needed_by: objectOf(neededBy),
      planned: plan.writes.has(object),
    })),
    warnings: findings(plan.warnings),
    impaired: findings(plan.impaired),
    not_restored: findings([...plan.refused, ...(result?.failed ?? [])]),
  };
}

/** Returns the objects whose update or deletion goes through the API server. */
function servedObjects({ overwrites }: RestorePlan): StoredObject[] {
  return [...overwrites].flatMap(([object, { apiServer }]) => (apiServer ? [object] : []));
}

function objectOf({ resource, namespace, name, uid, revision }: StoredObject): PlainObject {
  return { resource, namespace, name, uid, revision };
}

/** Returns one line for each reason. */
function findingLines(label: string, findings: readonly Finding[]): string[] {
  const groups = new Map<string, StoredObject[]>();
  for (const { object, reason } of findings) addTo(groups, reason, object);
  return [...groups].map(([reason, objects]) => `${label}: ${summaryOf(objects)}: ${reason}`);
}

function linesText(groups: readonly (readonly string[])[]): string {
  return groups
    .flat()
    .map((line) => `${line}\n`)
    .join('');
}

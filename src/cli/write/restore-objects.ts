import { formatGoDuration } from '../../base/go-format.js';
import type { PlainValue } from '../../base/plain-value.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Shortfall } from '../../base/shortfall.js';
import {
  type ObjectRestoreOptions,
  planSelection,
  type SelectedRestore,
  type SourcedPlan,
} from '../../tools/kubernetes/objects/restore-objects.js';
import { keyAt } from '../../tools/sources/source.js';
import { objectsCoverage } from '../../tools/write/actions/coverage.js';
import type { ApplyOptions } from '../../tools/write/apply-plan.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import type { WriteReport } from '../../tools/write/write-report.js';
import {
  namespacesWarning,
  objectCount,
  planText,
  reportObject,
  resultText,
} from '../kubernetes/restore-report.js';
import { undecidedShortfalls } from '../kubernetes/selection-flags.js';
import { canOffer, offerLeftOut, tellLeftOut } from './left-out.js';
import { printReport, runWrite } from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/*
 * Runs and prints the restore of Kubernetes objects for `undelete` and `backup restore --to
 * CLUSTER`. The plan itself is made in `tools/kubernetes/objects/`.
 */

/**
 * Shows the plan for a selection and, unless `--dry-run` is set, carries it out.
 * @param undeleteWhole takes back all deletions of some revisions. If it is given, the user is told
 *   what else was deleted in the same actions, and on a terminal may choose to bring back all of
 *   that.
 * @throws CommandFailure, also if the restore is incomplete
 */
export async function restoreSelection(
  request: SelectedRestore,
  target: WriteTarget,
  undeleteWhole?: (runs: readonly RevisionRun[]) => Promise<WriteReport>,
): Promise<WriteReport> {
  const planned = await planSelection(request, objectOptions(target), target.decoding);
  const { source } = request;
  const selected = {
    source,
    revision: source === target.cluster ? (await source.revisions()).current : undefined,
    coverage: () => objectsCoverage(planned.plan, source),
  };
  // On a terminal, the user is offered to bring back everything that the same actions have deleted.
  // Accepting replaces this restore by one that only takes back deletions. That would ignore
  // `--rev`, `--time` and `--overwrite`, so with these flags there is no offer.
  const isOffered = canOffer(target) && request.revision === undefined && !target.overwrites;
  const whole = isOffered && undeleteWhole ? await offerLeftOut(selected, target) : undefined;
  if (whole && undeleteWhole) return undeleteWhole(whole);
  const run = { ...target, ...objectListeners(target) };
  await forgetPresentUndecided(request, target);
  const shortfalls = [...undecidedShortfalls(request.selection), ...hiddenShortfalls(planned)];
  const report = await runWrite(
    { source, shortfalls, write: (writer) => writer.objects(planned) },
    run,
  );
  const done = doneText(report, target);
  const [fields = {}] = report.objects.map(reportObject);
  await printReport(report, { lines: [`${objectCount(report.written)} ${done}`], fields }, target);
  if (!isOffered && undeleteWhole) await tellLeftOut(selected, target);
  report.requireComplete();
  return report;
}

function hiddenShortfalls({ hiddenCount }: SourcedPlan): Shortfall[] {
  if (hiddenCount === 0) return [];
  const text = `the selected objects may own deleted objects that are encrypted (${hiddenCount})`;
  return [{ kind: 'unread', text, hint: '--encryption-provider-config shows their owners' }];
}

/**
 * The labels of an encrypted object cannot be read, so it is undecided whether a selector matches
 * it. That makes the restore incomplete only if the cluster lacks the object, so this removes the
 * objects that the cluster has from the undecided ones.
 */
async function forgetPresentUndecided(
  { selection }: SelectedRestore,
  { cluster }: WriteTarget,
): Promise<void> {
  const undecided = selection.content?.undecided;
  for (const key of undecided ?? []) {
    if (await keyAt(cluster, Buffer.from(key))) undecided?.delete(key);
  }
}

function doneText({ written }: WriteReport, { isDryRun, settleMillis }: WriteTarget): string {
  if (isDryRun) return 'would be restored';
  if (written === 0) return 'restored';
  return `restored, and still there after ${formatGoDuration(settleMillis * 1e6)}`;
}

export function objectOptions(target: WriteTarget): ObjectRestoreOptions {
  return { ...target, nowMillis: nodeClock.wallMillis() };
}

/**
 * Returns the listeners that print the plans and results of restores of objects, except with JSON.
 * @param isRange whether the objects are those of a range of keys, which may span many namespaces
 */
export function objectListeners(
  { isJson, isDryRun, write, terminal }: WriteTarget,
  isRange = false,
): Pick<ApplyOptions, 'beforeObjects' | 'afterObjects'> {
  return {
    async beforeObjects({ source, plan }) {
      if (isRange) terminal.error(namespacesWarning(plan));
      if (!isJson) await write(planText(source, plan, isDryRun));
    },
    async afterObjects({ result }) {
      if (!isJson && result) await write(resultText(result));
    },
  };
}

export function objectsJson({ objects }: WriteReport): PlainValue | undefined {
  return objects.length === 0 ? undefined : objects.map(reportObject);
}

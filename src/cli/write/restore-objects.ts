import { formatGoDuration } from '../../base/go-format.js';
import type { PlainValue } from '../../base/plain-value.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import {
  type ObjectRestoreOptions,
  planSelection,
  type SelectedRestore,
} from '../../tools/kubernetes/objects/restore-objects.js';
import { mayLackKeys } from '../../tools/sources/completeness.js';
import { keyAt } from '../../tools/sources/source.js';
import type { ApplyOptions } from '../../tools/write/apply-plan.js';
import type { WriteReport } from '../../tools/write/write-report.js';
import {
  namespacesWarning,
  objectCount,
  planText,
  reportObject,
  resultText,
} from '../kubernetes/restore-report.js';
import { requireDecided } from '../kubernetes/selection-flags.js';
import { requireWritten } from './write-exit.js';
import { printReport, runWrite } from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/**
 * Shows the plan for a selection and, unless `--dry-run` is set, carries it out.
 * @throws CommandFailure, also if the restore is incomplete
 */
export async function restoreSelection(
  request: SelectedRestore,
  target: WriteTarget,
): Promise<void> {
  const planned = await planSelection(request, objectOptions(target), target.decoding);
  if (planned.hiddenCount > 0) {
    target.terminal.error(
      `Warning: the selected objects may own deleted objects that are encrypted (${planned.hiddenCount}); --encryption-provider-config shows their owners\n`,
    );
  }
  const run = { ...target, ...objectListeners(target) };
  const report = await runWrite({ write: (writer) => writer.objects(planned) }, run);
  // Only an encrypted object that is gone can be missing from the restore.
  const undecided = request.selection.content?.undecided;
  for (const key of undecided ?? []) {
    if (await keyAt(target.cluster, Buffer.from(key))) undecided?.delete(key);
  }
  report.mayLackKeys = Boolean(undecided?.size) || mayLackKeys(request.source);
  const checked = `restored, and still there after ${formatGoDuration(target.settleMillis * 1e6)}`;
  const done = target.isDryRun ? 'would be restored' : report.written === 0 ? 'restored' : checked;
  const [fields = {}] = report.objects.map(reportObject);
  await printReport(report, { lines: [`${objectCount(report.written)} ${done}`], fields }, target);
  await requireWritten(report, 'undelete');
  requireDecided(request.selection);
}

export function objectOptions(target: WriteTarget): ObjectRestoreOptions {
  return { ...target, nowMillis: nodeClock.wallMillis() };
}

/**
 * Print the plans and results of restores of objects, except with JSON.
 * @param isRange whether no selection limits the objects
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

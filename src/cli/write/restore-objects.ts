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
import { requireDecided } from '../kubernetes/selection-flags.js';
import { canOffer, offerLeftOut, tellLeftOut } from './left-out.js';
import { requireWritten } from './write-exit.js';
import { printReport, runWrite } from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/**
 * Shows the plan for a selection and, unless `--dry-run` is set, carries it out.
 * @param undeleteWhole if set, the deletions of the same actions are named, and offered in its place
 * @throws CommandFailure, also if the restore is incomplete
 */
export async function restoreSelection(
  request: SelectedRestore,
  target: WriteTarget,
  undeleteWhole?: (runs: readonly RevisionRun[]) => Promise<void>,
): Promise<void> {
  const planned = await planSelection(request, objectOptions(target), target.decoding);
  if (planned.hiddenCount > 0) {
    target.terminal.error(
      `Warning: the selected objects may own deleted objects that are encrypted (${planned.hiddenCount}); --encryption-provider-config shows their owners\n`,
    );
  }
  const { source } = request;
  const selected = {
    source,
    revision: source === target.cluster ? (await source.revisions()).current : undefined,
    coverage: () => objectsCoverage(planned.plan, source),
  };
  // A chosen state and --overwrite ask for more than the deletions that would replace them.
  const isOffered = canOffer(target) && request.revision === undefined && !target.overwrites;
  const whole = isOffered && undeleteWhole ? await offerLeftOut(selected, target) : undefined;
  if (whole !== undefined) return undeleteWhole?.(whole);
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
  if (!isOffered && undeleteWhole) await tellLeftOut(selected, target);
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

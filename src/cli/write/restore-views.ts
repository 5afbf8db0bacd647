import { formatGoDuration } from '../../base/go-format.js';
import type { ApplyOptions } from '../../tools/write/apply-plan.js';
import type { KeyOutcome, WriteReport } from '../../tools/write/write-report.js';
import {
  namespacesWarning,
  objectCount,
  planText,
  reportObject,
  resultText,
} from '../kubernetes/restore-report.js';
import {
  countsSummary,
  extraLine,
  outcomeLine,
  type PlanView,
  runWrite,
  withoutRepeats,
} from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/* How the restore of a range of keys, and that of Kubernetes objects, are shown. */

/** @param listsKeys whether the plan is listed on stdout, even before a real run */
export function keysView(target: WriteTarget, listsKeys: boolean): PlanView {
  const { isJson, isDryRun, write } = target;
  const isListed = listsKeys && !isJson;
  const lineOf = withoutRepeats(
    (outcome) => outcomeLine(outcome, isDryRun ? 'would be' : 'is') + extraLine(outcome),
  );
  const listing = isListed && {
    lineOf: () => '',
    onOutcomes: (outcomes: readonly KeyOutcome[]) => write(outcomes.map(lineOf).join('')),
  };
  const run = { ...listing, ...objectListeners(target, true) };
  return {
    isAlwaysShown: isListed,
    // A real run prints the plans of its objects itself.
    show: (plan) => runWrite(plan, { ...target, ...(isDryRun ? run : listing), isDryRun: true }),
    run: {
      ...run,
      ...(listing && {
        onOutcomes: (outcomes) => listing.onOutcomes(outcomes.filter(({ reason }) => reason)),
      }),
    },
    summary(report) {
      const kubernetes = report.objects.length === 0 ? undefined : report.objects.map(reportObject);
      return countsSummary(report, 'restored', kubernetes);
    },
  };
}

export function objectsView(target: WriteTarget): PlanView {
  const { beforeObjects, afterObjects } = objectListeners(target);
  let isShown = false;
  const run: PlanView['run'] = {
    afterObjects,
    async beforeObjects(planned) {
      if (!isShown) await beforeObjects?.(planned);
      isShown = true;
    },
  };
  return {
    isAlwaysShown: false,
    show: (plan) => runWrite(plan, { ...target, ...run, isDryRun: true }),
    run,
    summary(report) {
      const [fields = {}] = report.objects.map(reportObject);
      return { lines: [`${objectCount(report.written)} ${doneText(report, target)}`], fields };
    },
  };
}

function doneText({ written }: WriteReport, { isDryRun, settleMillis }: WriteTarget): string {
  if (isDryRun) return 'would be restored';
  if (written === 0) return 'restored';
  return `restored, and still there after ${formatGoDuration(settleMillis * 1e6)}`;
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

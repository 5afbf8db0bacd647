import { formatGoDuration } from '../../base/go-format.js';
import type { ApplyOptions } from '../../tools/write/apply-plan.js';
import type { WriteReport } from '../../tools/write/write-report.js';
import {
  namespacesWarning,
  objectCount,
  planText,
  reportObject,
  resultText,
} from '../kubernetes/restore-report.js';
import { countsSummary, type PlanView, runWrite } from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/* How the restore of a range of keys, and that of Kubernetes objects, are shown. */

export function keysView(target: WriteTarget): PlanView {
  const run = objectListeners(target, true);
  return {
    isAlwaysShown: false,
    show: (plan) => runWrite(plan, { ...target, ...run, isDryRun: true }),
    run,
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
    async beforeObjects(planned, soFar) {
      if (!isShown) await beforeObjects?.(planned, soFar);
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

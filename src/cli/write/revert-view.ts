import { counted } from '../../base/counted.js';
import { quoteGo } from '../../base/go-format.js';
import { shownKey } from '../../base/shown-key.js';
import { decodeValue } from '../../tools/decoding/decode-value.js';
import { objectNameOf } from '../../tools/decoding/object-name.js';
import { describeChange } from '../../tools/read/describe-change.js';
import type { WritePlan } from '../../tools/write/apply-plan.js';
import { prefixHint } from '../../tools/write/recovery/last-change.js';
import type { RevertOptions, RevertPlan, RevertStep } from '../../tools/write/revert-plan.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import {
  type KeyOutcome,
  MAX_NAMED_KEYS,
  type WriteReport,
} from '../../tools/write/write-report.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { planText, remarksText, reportObject } from '../kubernetes/restore-report.js';
import { briefFields, nameText } from '../read/action-lines.js';
import { fieldsText } from '../read/fields-text.js';
import { objectListeners } from './restore-views.js';
import {
  keyCount,
  leftLines,
  outcomeLine,
  type PlanView,
  runWrite,
  type Summary,
  type WriteRun,
} from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/* How the plan and the result are shown when changes are taken back, by `revert` or `undelete`. */

/** Except in a dry run, the plan lists this many of the keys that it writes. */
const LISTED_KEYS = 40;

const REMEDIES = {
  conflict:
    '--keep-existing leaves those keys as they are, and reverts the others; --overwrite resets them',
};

/** @throws CommandFailure if the plan has nothing to take back */
export function revertView(plan: RevertPlan, target: WriteTarget): PlanView {
  const { options } = plan;
  if (plan.touched.size === 0) throw nothingToTakeBack(plan);
  const run = {
    lineOf: linesWithoutRepeats(),
    remedies: options.onlyDeletions ? {} : REMEDIES,
  };
  return {
    isAlwaysShown: true,
    async show(writes) {
      if (!target.isJson && !isBrief(plan, target))
        await target.write(
          `Taking back the ${nounOf(options)} of ${revisionsText(options.runs)}:\n`,
        );
      return showPlan(plan, writes, { ...target, ...run });
    },
    run: { ...run, afterObjects: objectListeners(target).afterObjects, showsUndo: true },
    summary: (report) => summaryOf(report, plan),
  };
}

function nothingToTakeBack(plan: RevertPlan): CommandFailure {
  const request = plan.options;
  const what = `${plan.shortfalls.length > 0 ? 'known ' : ''}${nounOf(request)}`;
  const message =
    request.runs.length === 0
      ? 'nothing has changed in that time'
      : `there are no ${what} of these keys to revert in ${revisionsText(request.runs)}`;
  const hints = [
    ...plan.shortfalls.map(({ text }) => text),
    plan.routineCount > 0 && routineText(plan),
    request.runs.length > 0 && prefixHint(request.range),
  ];
  const hint = hints.filter(Boolean).join('\n') || undefined;
  return new CommandFailure(ExitCode.Error, message, { hint });
}

function nounOf({ onlyDeletions }: RevertOptions): string {
  return onlyDeletions ? 'deletions' : 'changes';
}

/** Returns a text such as `revision 4` or `revisions 4 to 6, 9`. */
function revisionsText(runs: readonly RevisionRun[]): string {
  const isOne = runs.length === 1 && runs[0]?.first === runs[0]?.last;
  const texts = runs.map(({ first, last }) => (first === last ? first : `${first} to ${last}`));
  return `${isOne ? 'revision' : 'revisions'} ${texts.join(', ')}`;
}

/**
 * Returns a function that gives the line for a key that is not as wanted, but only the first time.
 * The dry run that shows the plan and the real run would otherwise both name each conflict.
 */
function linesWithoutRepeats(): (outcome: KeyOutcome) => string {
  const printed = new Set<string>();
  return (outcome) => {
    // The keys that would be written are listed by `showPlan`, with their changed fields.
    const line = outcome.change ? '' : outcomeLine(outcome);
    if (printed.has(line)) return '';
    if (printed.size < MAX_NAMED_KEYS) printed.add(line);
    return line;
  };
}

/** On a terminal, the plan for a single key is only that key's line, and any warnings. */
function isBrief({ touched, objects }: RevertPlan, { terminal }: WriteTarget): boolean {
  const written = objects.restore?.writes.size ?? 0;
  return terminal.outIsTerminal === true && touched.size === 1 && written <= 1;
}

/** Shows a plan by making a dry run of it, so that it shows exactly what a real run would do. */
async function showPlan(
  plan: RevertPlan,
  writes: WritePlan,
  target: WriteTarget & WriteRun,
): Promise<WriteReport> {
  const { write, isJson, isDryRun } = target;
  const { steps, restore } = plan.objects;
  let count = 0;
  const list = async (step: Sides): Promise<void> => {
    if (!isJson && (isDryRun || ++count <= LISTED_KEYS)) await write(stepLine(step, plan, target));
  };
  const report = await runWrite(writes, {
    ...target,
    isDryRun: true,
    async onOutcomes(outcomes) {
      for (const { key, sides } of outcomes) if (sides) await list({ key, ...sides });
    },
  });
  if (isJson) return report;
  for (const step of steps) if (step.kind === 'write') await list(step);
  if (count > LISTED_KEYS)
    await write(`and ${keyCount(count - LISTED_KEYS)} more; --dry-run lists all\n`);
  const isShort = isBrief(plan, target);
  if (restore !== undefined)
    await write(
      isShort ? remarksText(restore) : planText(plan.options.source.name, restore, isDryRun),
    );
  if (plan.routineCount > 0 && !isShort) await write(`${routineText(plan)}\n`);
  return report;
}

function routineText({ routineCount }: RevertPlan): string {
  const count = counted(routineCount, 'change');
  return `left to Kubernetes: ${count} of its own, such as Leases, statuses and the pods of controllers`;
}

function summaryOf(report: WriteReport, { routineCount }: RevertPlan): Summary {
  const { written, isDryRun, notWritten, objects } = report;
  const conflicts = report.count('kept', 'newer', 'changed-again', 'deleted-again');
  return {
    lines: [
      `${keyCount(written)} ${isDryRun ? 'would be' : written === 1 ? 'was' : 'were'} taken back`,
      ...leftLines(report, 'conflicts, kept as they are', conflicts, '--take-leased'),
    ],
    hasUndo: true,
    fields: {
      unchanged: report.count('unchanged'),
      conflicts,
      left_to_kubernetes: routineCount,
      not_taken_back: notWritten.map(({ key, reason = '' }) => ({ key: shownKey(key), reason })),
      kubernetes: objects.map(reportObject)[0],
    },
  };
}

type Sides = Pick<RevertStep, 'key' | 'wanted' | 'current'>;

function stepLine(
  { key, wanted, current: previous }: Sides,
  { options }: RevertPlan,
  target: WriteTarget,
): string {
  // On a terminal, a Kubernetes object is shown by its kind and name, which people know. In a pipe
  // its etcd key is printed, because scripts read that.
  const value = target.terminal.outIsTerminal ? (wanted ?? previous)?.value : undefined;
  const object = value && objectNameOf(key, decodeValue(key, value, target.decoding));
  const [namespace, other] = options.selection?.namespaces ?? [];
  const name = object ? nameText(key, object, other ? undefined : namespace) : quoteGo(key);
  if (wanted === undefined) return `- ${name} is deleted\n`;
  if (previous === undefined) return `+ ${name} comes back\n`;
  const change = describeChange({ isDelete: false, keyValue: wanted, previous }, target);
  return `~ ${name} ${fieldsText(briefFields(change, object)) || 'is reset'}\n`;
}

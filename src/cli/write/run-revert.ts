import { counted } from '../../base/counted.js';
import { quoteGo } from '../../base/go-format.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { shownKey } from '../../base/shown-key.js';
import { decodeValue } from '../../tools/decoding/decode-value.js';
import { objectNameOf } from '../../tools/decoding/object-name.js';
import { ALL_OBJECTS } from '../../tools/decoding/object-selector.js';
import { describeChange } from '../../tools/read/describe-change.js';
import { ALL_KEYS } from '../../tools/sources/source.js';
import { revertCoverage } from '../../tools/write/actions/coverage.js';
import { revertWrites } from '../../tools/write/apply-revert.js';
import { prefixHint } from '../../tools/write/last-change.js';
import {
  planRevert,
  type RevertOptions,
  type RevertPlan,
  type RevertStep,
} from '../../tools/write/revert-plan.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import {
  type KeyOutcome,
  MAX_NAMED_KEYS,
  type WriteReport,
} from '../../tools/write/write-report.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { agrees } from '../frame/terminal/prompt.js';
import { planText, remarksText, reportObject } from '../kubernetes/restore-report.js';
import { undecidedShortfalls } from '../kubernetes/selection-flags.js';
import { briefFields, nameText } from '../read/action-lines.js';
import { fieldsText } from '../read/fields-text.js';
import { canOffer, offerLeftOut, type SelectedChanges, tellLeftOut } from './left-out.js';
import { objectListeners } from './restore-objects.js';
import {
  keyCount,
  leftLines,
  outcomeLine,
  printReport,
  runWrite,
  type Summary,
  type WriteRun,
} from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/*
 * The dialogue of `revert`, which `undelete` also uses when it takes back deletions: make the plan,
 * offer to include the parts of actions that the selection leaves out, show the plan as a dry run,
 * ask, write, and print the result.
 */

/** Except in a dry run, the plan lists this many of the keys that it writes. */
const LISTED_KEYS = 40;

const REMEDIES = {
  keepsExisting:
    '--keep-existing leaves those keys as they are, and reverts the others; --overwrite resets them',
};

interface Request extends Omit<RevertOptions, 'into' | 'nowMillis' | 'decoding'> {
  /** Whether the user must agree to the plan. */
  readonly asks: boolean;
  /** Whether the revisions are those of whole actions, which the user has accepted. */
  readonly isWhole?: boolean;
}

/**
 * Returns the request that takes back whole actions: every change in their revisions, without the
 * prefix or the selection that the user gave at first.
 */
export function wholeRequest(
  request: Omit<Request, 'runs' | 'range'>,
  runs: readonly RevisionRun[],
): Request {
  const registryPrefix = request.selection?.registryPrefix;
  const selection = registryPrefix === undefined ? undefined : { ...ALL_OBJECTS, registryPrefix };
  return { ...request, runs, range: ALL_KEYS, selection, isLastChange: false, isWhole: true };
}

/**
 * Shows the plan of a revert and, unless it is a dry run or the user declines, carries it out.
 * @throws CommandFailure, also if a change could not be taken back
 */
export async function runRevert(request: Request, target: WriteTarget): Promise<WriteReport> {
  const { isJson, isDryRun, write } = target;
  let plan = await makePlan(request, target);
  if (request.selection && !target.allowsIncomplete)
    requireNoShortfall(undecidedShortfalls(request.selection), 'nothing was written');
  if (plan.touched.size === 0) throw nothingToTakeBack(request, plan);

  const selected = selectedBy(plan, target);
  const isOffered = canOffer(target) && !request.isWhole;
  const whole = isOffered ? await offerLeftOut(selected, target) : undefined;
  if (whole !== undefined) return runRevert(wholeRequest(request, whole), target);
  // The left-out parts of actions are named once: in the offer, before the question, or at the end.
  let isLeftOutTold = isOffered || request.isWhole;

  if (!isJson && !isBrief(plan, target))
    await write(`Taking back the ${nounOf(request)} of ${revisionsText(request.runs)}:\n`);
  const run = {
    ...target,
    lineOf: linesWithoutRepeats(),
    remedies: request.onlyDeletions ? {} : REMEDIES,
  };
  let report = await showPlan(plan, run);
  let rehearsal: WriteReport | undefined = report;
  if (!isDryRun && report.written > 0 && !report.wouldStop && request.asks) {
    if (!isLeftOutTold) await tellLeftOut(selected, target);
    isLeftOutTold = true;
    await requireAgreement(target);
    // The cluster may have changed while the user was reading, so the plan is made again. The new
    // plan takes back the same revisions, and so cannot include a key that the user has not seen.
    plan = await makePlan(request, target, plan.revision);
    rehearsal = undefined;
  }
  if (!isDryRun) {
    const { afterObjects } = objectListeners(target);
    report = await runWrite(revertWrites(plan), {
      ...run,
      rehearsal,
      afterObjects,
      showsUndo: true,
    });
  }

  await printReport(report, summaryOf(report, plan), target);
  if (!isLeftOutTold) await tellLeftOut(selected, target);
  report.requireComplete();
  return report;
}

function makePlan(request: Request, target: WriteTarget, agreedAt?: number): Promise<RevertPlan> {
  const nowMillis = nodeClock.wallMillis();
  return planRevert({ ...target, ...request, agreedAt, into: target.cluster, nowMillis });
}

/** Describes what a plan takes back, for the search for the parts of actions that it leaves out. */
function selectedBy(plan: RevertPlan, { cluster }: WriteTarget): SelectedChanges {
  const { source } = plan.options;
  return {
    source,
    revision: source === cluster ? plan.revision : undefined,
    coverage: () => revertCoverage(plan),
  };
}

function nothingToTakeBack(request: Request, plan: RevertPlan): CommandFailure {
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

function nounOf({ onlyDeletions }: Request): string {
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

/** @throws CommandFailure if the user declines, or cannot be asked */
async function requireAgreement({ terminal, isJson }: WriteTarget): Promise<void> {
  if (!isJson && (await agrees(terminal, 'Revert these changes?'))) return;
  const isScript = isJson || !terminal.errorIsTerminal;
  const hint = isScript ? '--yes carries out the plan without asking' : undefined;
  throw new CommandFailure(ExitCode.Error, 'nothing was changed', { hint });
}

/** On a terminal, the plan for a single key is only that key's line, and any warnings. */
function isBrief({ touched, objects }: RevertPlan, { terminal }: WriteTarget): boolean {
  const written = objects.restore?.writes.size ?? 0;
  return terminal.outIsTerminal === true && touched.size === 1 && written <= 1;
}

/** Shows a plan by making a dry run of it, so that it shows exactly what a real run would do. */
async function showPlan(plan: RevertPlan, target: WriteTarget & WriteRun): Promise<WriteReport> {
  const { write, isJson, isDryRun } = target;
  const { steps, restore } = plan.objects;
  let count = 0;
  const list = async (step: Sides): Promise<void> => {
    if (!isJson && (isDryRun || ++count <= LISTED_KEYS)) await write(stepLine(step, plan, target));
  };
  const report = await runWrite(revertWrites(plan), {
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
  const { written, isDryRun, undo, notWritten, objects } = report;
  const conflicts = report.count('kept', 'newer', 'changed-again', 'deleted-again');
  return {
    lines: [
      `${keyCount(written)} ${isDryRun ? 'would be' : written === 1 ? 'was' : 'were'} taken back`,
      ...leftLines(report, 'conflicts, kept as they are', conflicts),
      undo && `to undo this: ${undo}`,
    ],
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

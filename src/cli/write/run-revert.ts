import { quoteGo } from '../../base/go-format.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { shownKey } from '../../base/shown-key.js';
import { decodeValue } from '../../tools/decoding/decode-value.js';
import { objectNameOf } from '../../tools/decoding/object-name.js';
import { ALL_OBJECTS } from '../../tools/decoding/object-selector.js';
import { describeChange } from '../../tools/read/describe-change.js';
import { gapsIn, spanText } from '../../tools/sources/gaps.js';
import { ALL_KEYS } from '../../tools/sources/source.js';
import { revertCoverage } from '../../tools/write/actions/coverage.js';
import { revertWrites } from '../../tools/write/apply-revert.js';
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
import { requireDecided } from '../kubernetes/selection-flags.js';
import { briefFields, nameText } from '../read/action-lines.js';
import { canOffer, offerLeftOut, tellLeftOut } from './left-out.js';
import { objectListeners } from './restore-objects.js';
import { requireWritten } from './write-exit.js';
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

/** Except in a dry run, the plan lists this many of the keys that it writes. */
const LISTED_KEYS = 40;

interface Request extends Omit<RevertOptions, 'into' | 'nowMillis' | 'decoding'> {
  /** Whether the user must agree to the plan. */
  readonly asks: boolean;
  readonly bareKey: WriteRun['bareKey'];
  /** Whether the revisions are those of whole actions, which the user has accepted. */
  readonly isWhole?: boolean;
}

/** Returns the request for all changes of some revisions, in place of the selected ones. */
export function wholeRequest(
  request: Omit<Request, 'runs' | 'range' | 'bareKey'>,
  runs: readonly RevisionRun[],
): Request {
  const registryPrefix = request.selection?.registryPrefix;
  const selection = registryPrefix === undefined ? undefined : { ...ALL_OBJECTS, registryPrefix };
  return { ...request, runs, range: ALL_KEYS, selection, bareKey: undefined, isWhole: true };
}

/**
 * Shows the plan of a revert and, unless it is a dry run or the user declines, carries it out.
 * @throws CommandFailure, also if a change could not be taken back
 */
export async function runRevert(request: Request, target: WriteTarget): Promise<void> {
  const { cluster: into, terminal, isJson, isDryRun, write } = target;
  const plan = (agreedAt?: number) =>
    planRevert({ ...target, ...request, agreedAt, into, nowMillis: nodeClock.wallMillis() });
  let planned = await plan();
  if (request.selection) requireDecided(request.selection, ExitCode.Error);
  const what = request.onlyDeletions ? 'deletions' : 'changes';
  const runs = request.runs.map(({ first, last }) =>
    first === last ? first : `${first} to ${last}`,
  );
  const isOne = runs.length === 1 && typeof runs[0] === 'number';
  const where = `${isOne ? 'revision' : 'revisions'} ${runs.join(', ')}`;
  const revisions = await request.source.revisions();
  const gaps = request.runs.flatMap(({ first, last }) => gapsIn(revisions, first, last));
  if (gaps.length > 0) {
    const effect = request.onlyDeletions
      ? 'keys get their values from before it, and those that lived only inside it stay lost'
      : 'only the net difference across it is known';
    terminal.error(
      `Warning: the history has a gap at ${gaps.map(spanText).join(', ')}; ${effect}\n`,
    );
  }
  if (planned.touched.size === 0) {
    const hint = planned.routineCount > 0 ? routineText(planned) : undefined;
    const message =
      runs.length === 0
        ? 'nothing has changed in that time'
        : `there are no ${gaps.length > 0 ? 'known ' : ''}${what} of these keys to take back in ${where}`;
    throw new CommandFailure(ExitCode.Error, message, { hint });
  }
  const first = planned;
  const selected = {
    source: request.source,
    revision: into === request.source ? first.revision : undefined,
    coverage: () => revertCoverage(first),
  };
  const isOffered = canOffer(target) && !request.isWhole;
  const whole = isOffered ? await offerLeftOut(selected, target) : undefined;
  if (whole !== undefined) return runRevert(wholeRequest(request, whole), target);
  let isTold = isOffered || request.isWhole;
  const tellOnce = async (): Promise<void> => {
    if (!isTold) await tellLeftOut(selected, target);
    isTold = true;
  };
  if (!isJson && !isBrief(planned, target)) await write(`Taking back the ${what} of ${where}:\n`);
  const named = new Set<string>();
  const lineOf = (outcome: KeyOutcome): string => {
    const line = outcome.change ? '' : outcomeLine(outcome);
    if (named.has(line)) return '';
    if (named.size < MAX_NAMED_KEYS) named.add(line);
    return line;
  };
  const run = { ...target, lineOf };
  let report = await showPlan(planned, { ...run, bareKey: request.bareKey });
  // A value may be too large only for the longer request of a dry run.
  const mayWrite = report.written + report.count('too-large') > 0;
  if (!isDryRun && mayWrite && request.asks) {
    await tellOnce();
    if (isJson || !(await agrees(terminal, 'Take these changes back?'))) {
      const hint =
        isJson || !terminal.errorIsTerminal
          ? '--yes carries out the plan without asking'
          : undefined;
      throw new CommandFailure(ExitCode.Error, 'nothing was changed', { hint });
    }
    // Controllers have gone on meanwhile. The revisions are the same, so no further key can join.
    planned = await plan(planned.revision);
  }
  if (!isDryRun) {
    const { afterObjects } = objectListeners(target);
    report = await runWrite(revertWrites(planned), { ...run, afterObjects });
  }
  if (request.onlyDeletions && gaps.length > 0 && request.range.rangeEnd.length > 0)
    report.mayLackKeys = true;
  await printReport(report, summaryOf(report, planned), target);
  await tellOnce();
  await requireWritten(report, 'revert');
}

/** On a terminal, the plan for a single key is only that key's line, and any warnings. */
function isBrief({ touched, objects }: RevertPlan, { terminal }: WriteTarget): boolean {
  const written = objects.restore?.writes.size ?? 0;
  return terminal.outIsTerminal === true && touched.size === 1 && written <= 1;
}

/** The plan that the user sees is a dry run. */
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
  const count = `${routineCount} ${routineCount === 1 ? 'change' : 'changes'}`;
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
  // Scripts read keys from a pipe, and people know objects by their names.
  const value = target.terminal.outIsTerminal ? (wanted ?? previous)?.value : undefined;
  const object = value && objectNameOf(key, decodeValue(key, value, target.decoding));
  const [namespace, other] = options.selection?.namespaces ?? [];
  const name = object ? nameText(key, object, other ? undefined : namespace) : quoteGo(key);
  if (wanted === undefined) return `- ${name} is deleted\n`;
  if (previous === undefined) return `+ ${name} comes back\n`;
  const change = describeChange({ isDelete: false, keyValue: wanted, previous }, target);
  return `~ ${name} ${briefFields(change, object) || 'is reset'}\n`;
}

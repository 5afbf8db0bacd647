import { counted } from '../../base/counted.js';
import { quoteGo } from '../../base/go-format.js';
import { type PlainValue, plainJson, plainObject } from '../../base/plain-value.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { shownKey } from '../../base/shown-key.js';
import { type ApplyOptions, applyPlan, type WritePlan } from '../../tools/write/apply-plan.js';
import { originText, type SourceStates } from '../../tools/write/recovery/origin.js';
import { FLAG_REMEDIES } from '../../tools/write/write-policy.js';
import type { KeyOutcome, WriteReport } from '../../tools/write/write-report.js';
import { leaseId } from '../output/go-text.js';
import { ProgressLine } from '../terminal/progress-line.js';
import type { Terminal } from '../terminal/terminal.js';
import { tellUnchecked } from './unchecked.js';
import type { WriteTarget } from './write-target.js';

/*
 * Runs the plan of a command that changes many keys, and prints what happens: progress and warnings
 * on stderr, and the summary on stdout. All such commands print through this file, so that their
 * output looks alike. A command adds only its own summary lines and JSON fields.
 */

/** A file or a backup has the leases of its keys. */
const FILE_REMEDIES = {
  lostLease: `${FLAG_REMEDIES.lostLease}; --with-leases grants the leases again`,
};

export interface WriteRun extends ApplyOptions {
  readonly terminal: Terminal;
  /** Returns what stderr says about a key. Default: {@link outcomeLine}. */
  readonly lineOf?: (outcome: KeyOutcome) => string;
}

/** How one kind of plan is shown. */
export interface PlanView {
  /** Whether the plan is shown even if it is carried out without a question. */
  readonly isAlwaysShown: boolean;
  /** Shows a plan. Returns the report of a dry run, which it must make if the command is one. */
  show(plan: WritePlan): Promise<WriteReport | undefined>;
  /** The options of the real run. */
  readonly run: Partial<WriteRun>;
  summary(report: WriteReport): Summary;
}

/** Applies a plan, and shows the progress and the keys that are not as wanted. */
export function runWrite(plan: WritePlan, run: WriteRun): Promise<WriteReport> {
  const { terminal, isDryRun, lineOf = outcomeLine } = run;
  const progress = new ProgressLine(terminal, nodeClock, isDryRun ? 'comparing' : 'writing');
  const warning = ({ key, takenFrom }: KeyOutcome): string =>
    takenFrom === undefined
      ? ''
      : `Warning: ${quoteGo(key)} ${isDryRun ? 'would be' : 'was'} taken from the live lease ${leaseId(takenFrom)}\n`;
  return applyPlan(plan, {
    ...run,
    remedies: { ...(plan.source?.kind === 'database' && FILE_REMEDIES), ...run.remedies },
    onOutcomes(outcomes) {
      const text = outcomes.map((each) => lineOf(each) + warning(each)).join('');
      if (text !== '') {
        progress.end();
        terminal.error(text);
      }
      return run.onOutcomes?.(outcomes);
    },
    onProgress: ({ done, isLast }) =>
      isLast ? progress.end() : progress.update(0, 0, keyCount(done)),
    onFailure({ written, undo, hasLostAnswer }) {
      progress.end();
      if (undo !== undefined) {
        terminal.error(
          `${keyCount(written)} written before; the command can be repeated. To undo that part: ${undo}\n`,
        );
      }
      if (hasLostAnswer) {
        const lacking = undo === undefined ? '' : ' too, and that line lacks it';
        terminal.error(`The last transaction got no answer. It may have been applied${lacking}.\n`);
      }
    },
  });
}

/** Prints the first line of a plan: where its keys come from, and how old they are. */
export async function tellOrigin(
  from: SourceStates,
  { decoding, terminal }: WriteTarget,
): Promise<void> {
  const text = await originText({ ...from, decoding, nowMillis: nodeClock.wallMillis() });
  if (text !== undefined) terminal.error(`${text}\n`);
}

/** Names a key that is not as wanted, or that a dry run would write. */
export function outcomeLine({ key, reason, change }: KeyOutcome): string {
  if (change === undefined) return reason === undefined ? '' : `! ${quoteGo(key)} ${reason}\n`;
  return `${{ created: '+', replaced: '~', deleted: '-' }[change]} ${quoteGo(key)} would be ${change}\n`;
}

/** A command's own part of the result. Empty lines and undefined fields are left out. */
export interface Summary {
  readonly lines: readonly (string | undefined)[];
  readonly fields: Readonly<Record<string, PlainValue | undefined>>;
  /** Whether the undo is a part of the result. Otherwise only a terminal gets it, on stderr. */
  readonly hasUndo?: boolean;
}

/**
 * Prints the result. In JSON, the fields `complete`, `dry_run`, `written`, `not_written` and `undo`
 * are the same for every command, and follow the command's own fields.
 */
export async function printReport(
  report: WriteReport,
  { lines, fields, hasUndo }: Summary,
  { isJson, write, terminal }: WriteTarget,
): Promise<void> {
  const { undo, written } = report;
  const unchecked = tellUnchecked([...report.unchecked], terminal);
  if (!isJson) {
    await write(lines.map((line) => (line ? `${line}\n` : '')).join(''));
    const advice = undo && `to undo this: ${undo}\n`;
    if (advice && hasUndo) await write(advice);
    else if (advice && terminal.errorIsTerminal) terminal.error(advice);
    return;
  }
  const members = Object.entries({
    ...fields,
    complete: report.isComplete,
    dry_run: report.isDryRun,
    written,
    not_written: report.notWritten.map(({ key, result, reason = '' }) => ({
      key: shownKey(key),
      outcome: result,
      reason,
    })),
    unchecked,
    undo,
  });
  const defined = members.flatMap(([name, value]) =>
    value === undefined ? [] : [[name, value] as const],
  );
  await write(`${plainJson(plainObject(defined))}\n`);
}

/** Returns the lines that count the keys that were not written. */
export function leftLines(
  report: WriteReport,
  keptLabel: string,
  kept: number,
  leaseFlag = '--overwrite',
): string[] {
  const line = (label: string, count: number, flag?: string): string =>
    count === 0 ? '' : `${label}: ${keyCount(count)}${flag ? ` (see ${flag})` : ''}`;
  return [
    line('already as wanted', report.count('unchanged')),
    line(keptLabel, kept, '--overwrite'),
    line('left to a live lease', report.count('held'), leaseFlag),
    line('left out because the lease is gone', report.count('no-lease'), '--without-leases'),
  ];
}

/** The summary of `import` and `undelete`. */
export function countsSummary(report: WriteReport, verb: string, kubernetes?: PlainValue): Summary {
  const { written, grantedLeases, isDryRun } = report;
  const done = isDryRun ? `would be ${verb}` : verb;
  const newer = report.count('newer', 'kept', 'bitmap');
  return {
    lines: [
      `${keyCount(written)} ${done}`,
      grantedLine(report, verb),
      ...leftLines(report, 'kept because changed since', newer),
    ],
    fields: {
      written,
      unchanged: report.count('unchanged'),
      newer,
      without_lease: report.count('no-lease'),
      too_large: report.count('too-large') || undefined,
      changed_again: report.count('changed-again') || undefined,
      deleted_again: report.count('deleted-again') || undefined,
      granted_leases: grantedLeases,
      kubernetes,
    },
  };
}

export function grantedLine({ grantedLeases, isDryRun }: WriteReport, verb: string): string {
  return grantedLeases ? `leases ${isDryRun ? 'would be ' : ''}${verb}: ${grantedLeases}` : '';
}

export function keyCount(count: number): string {
  return counted(count, 'key');
}

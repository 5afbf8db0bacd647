import { setTimeout as sleep } from 'node:timers/promises';
import { quoteGo } from '../../base/go-format.js';
import { type PlainObject, plainJson } from '../../base/plain-value.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { shellWord } from '../../base/shell-word.js';
import { shownKey } from '../../base/shown-key.js';
import { isComplete } from '../../tools/kubernetes/objects/restore-objects.js';
import { describeChange } from '../../tools/read/describe-change.js';
import { applyPlan, type KeyOutcome } from '../../tools/write/apply-plan.js';
import { applyRevert } from '../../tools/write/apply-revert.js';
import { revertWords } from '../../tools/write/revert-command.js';
import {
  planRevert,
  type RevertOptions,
  type RevertPlan,
  type RevertStep,
} from '../../tools/write/revert-plan.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { ProgressLine } from '../frame/terminal/progress-line.js';
import { agrees } from '../frame/terminal/prompt.js';
import type { RestoreTarget } from '../kubernetes/restore-objects.js';
import { planText, reportObject, resultText } from '../kubernetes/restore-report.js';
import { requireDecided } from '../kubernetes/selection-flags.js';
import { fieldsText } from '../read/change-lines.js';
import { REASONS } from './write-keys.js';

/** Except in a dry run, the plan lists this many of the keys that it writes. */
const LISTED_KEYS = 40;
/** Maximum number of keys that are listed in JSON as not taken back. */
const MAX_REPORTED_KEYS = 10_000;

export interface RevertTarget extends RestoreTarget {
  /** Whether the user must agree to the plan. */
  readonly asks: boolean;
  /** The flags with which another command reaches the cluster, and decodes its values. */
  readonly connection: readonly string[];
}

type Request = Omit<RevertOptions, 'into' | 'nowMillis' | 'decoding'>;

/**
 * Shows the plan of a revert and, unless it is a dry run or the user declines, carries it out.
 * @throws CommandFailure, also if a change could not be taken back
 */
export async function runRevert(request: Request, target: RevertTarget): Promise<void> {
  const { cluster: into, flags, decoding, terminal, isJson, write } = target;
  const plan = (agreedAt?: number) =>
    planRevert({
      overwrites: flags.overwrite,
      addsDependencies: flags['with-dependencies'],
      ...request,
      agreedAt,
      into,
      decoding,
      nowMillis: nodeClock.wallMillis(),
    });
  let planned = await plan();
  if (request.selection) requireDecided(request.selection, ExitCode.Error);
  const what = request.onlyDeletions ? 'deletions' : 'changes';
  const runs = request.runs.map(({ first, last }) =>
    first === last ? first : `${first} to ${last}`,
  );
  const isOne = runs.length === 1 && typeof runs[0] === 'number';
  const where = `${isOne ? 'revision' : 'revisions'} ${runs.join(', ')}`;
  if (planned.keyCount === 0) {
    const hint = planned.routineCount > 0 ? routineText(planned) : undefined;
    const message =
      runs.length === 0
        ? 'nothing has changed in that time'
        : `there are no ${what} of these keys to take back in ${where}`;
    throw new CommandFailure(ExitCode.Error, message, { hint });
  }
  if (!isJson) await write(`Taking back the ${what} of ${where}:\n`);
  let report = new Report(target);
  await report.show(planned, request.source.name, !isJson);
  if (flags['dry-run']) {
    const options = { client: target.client, callOptions: () => target.session.deadline() };
    await applyPlan(planned, {
      ...options,
      isDryRun: true,
      onOutcomes: (some) => report.take(some),
    });
    return report.end(planned, undefined);
  }
  if (report.writeCount > 0 && target.asks) {
    if (isJson || !(await agrees(terminal, 'Take these changes back?'))) {
      const hint =
        isJson || !terminal.errorIsTerminal
          ? '--yes carries out the plan without asking'
          : undefined;
      throw new CommandFailure(ExitCode.Error, 'nothing was changed', { hint });
    }
    // Controllers have gone on meanwhile. The revisions are the same, so no further key can join.
    planned = await plan(planned.revision);
    report = new Report(target, report);
    await report.show(planned, request.source.name, false);
  }
  await report.carryOut(planned);
}

function routineText({ routineCount }: RevertPlan): string {
  const count = `${routineCount} ${routineCount === 1 ? 'change' : 'changes'}`;
  return `left to Kubernetes: ${count} of its own, such as Leases, statuses and the pods of controllers`;
}

function keys(count: number): string {
  return `${count} ${count === 1 ? 'key' : 'keys'}`;
}

/** Lists and counts what becomes of the keys. */
class Report {
  /** The number of keys that the plan writes. */
  writeCount = 0;
  readonly #target: RevertTarget;
  /** The keys that an earlier plan has named as left out. */
  readonly #named: ReadonlySet<string>;
  readonly #left: PlainObject[] = [];
  readonly #revisions: number[] = [];
  readonly #counts = { written: 0, unchanged: 0, conflicts: 0, failed: 0, lostLeases: 0 };
  #source = '';

  constructor(target: RevertTarget, earlier?: Report) {
    this.#target = target;
    this.#named = new Set((earlier ? earlier.#left : []).map(({ key }) => String(key)));
  }

  async show(plan: RevertPlan, source: string, lists: boolean): Promise<void> {
    const { write, flags } = this.#target;
    const { steps, restore } = plan.objects;
    this.#source = source;
    let listed = 0;
    const show = async (some: readonly RevertStep[]): Promise<void> => {
      for (const step of some) {
        const { kind, key, reason = '' } = step;
        if (kind === 'unchanged') this.#counts.unchanged++;
        else if (kind !== 'write')
          this.#leave(key, reason, kind === 'conflict' ? 'conflicts' : 'failed');
        else if (++this.writeCount <= LISTED_KEYS || flags['dry-run']) {
          if (lists) await write(this.#stepLine(step));
          listed++;
        }
      }
    };
    for await (const some of plan.steps()) await show(some);
    await show(steps);
    if (!lists) return;
    if (this.writeCount > listed)
      await write(`and ${keys(this.writeCount - listed)} more; --dry-run lists all\n`);
    if (restore !== undefined) await write(planText(source, restore, flags['dry-run']));
    if (plan.routineCount > 0) await write(`${routineText(plan)}\n`);
  }

  take(outcomes: readonly KeyOutcome[]): void {
    for (const { key, result } of outcomes) {
      const reason = REASONS[result];
      if (result === 'written' || result === 'unchanged') this.#counts[result]++;
      else if (reason !== undefined) {
        const isConflict = ['newer', 'changed-again', 'deleted-again'].includes(result);
        this.#leave(
          key,
          reason,
          isConflict ? 'conflicts' : result === 'no-lease' ? 'lostLeases' : 'failed',
        );
      }
    }
  }

  async carryOut(plan: RevertPlan): Promise<void> {
    const { client, session, flags, terminal } = this.#target;
    const progress = new ProgressLine(terminal, nodeClock, 'writing');
    const result = await applyRevert(plan, {
      client,
      callOptions: () => session.deadline(),
      wallMillis: () => nodeClock.wallMillis(),
      pause: () => sleep(flags.settle),
      onRevision: (revision) => this.#revisions.push(revision),
      onOutcomes: (outcomes) => {
        if (outcomes.some((outcome) => outcome.result in REASONS)) progress.end();
        this.take(outcomes);
        progress.update(0, 0, keys(this.#counts.written));
      },
    })
      .finally(() => progress.end())
      .catch((error: unknown) => {
        if (this.#revisions.length > 0) {
          terminal.error(
            `A part is done, and the command can be repeated. To undo that part: ${this.#undo()}\n`,
          );
        }
        throw error;
      });
    await this.end(plan, result);
  }

  /** @throws CommandFailure if something was not taken back, except in a dry run */
  async end(plan: RevertPlan, result: Awaited<ReturnType<typeof applyRevert>>): Promise<void> {
    const { write, isJson, flags } = this.#target;
    const { restore, steps } = plan.objects;
    const isDryRun = flags['dry-run'];
    const { unchanged, conflicts, failed, lostLeases } = this.#counts;
    const deletions = steps.filter(({ kind, wanted }) => kind === 'write' && !wanted).length;
    const objects = isDryRun
      ? (restore?.writes.size ?? 0) + deletions
      : (result?.restored.length ?? 0);
    const written = this.#counts.written + objects;
    const isWhole =
      conflicts + failed + lostLeases === 0 && (!restore || isComplete(restore, result));
    const undo = this.#revisions.length > 0 ? this.#undo() : undefined;
    if (isJson) {
      const kubernetes = restore && reportObject({ source: this.#source, plan: restore, result });
      const record = {
        complete: isWhole,
        dry_run: isDryRun,
        written,
        unchanged,
        conflicts,
        left_to_kubernetes: plan.routineCount,
        not_taken_back: this.#left,
        ...(kubernetes && { kubernetes }),
        ...(undo && { undo }),
      };
      await write(`${plainJson(record)}\n`);
    } else {
      const lines = [
        `${keys(written)} ${isDryRun ? 'would be' : written === 1 ? 'was' : 'were'} taken back`,
        unchanged > 0 && `already as wanted: ${keys(unchanged)}`,
        conflicts > 0 && `conflicts, kept as they are: ${keys(conflicts)} (see --overwrite)`,
        lostLeases > 0 &&
          `left out because the lease is gone: ${keys(lostLeases)} (see --without-leases)`,
        undo && `to undo this: ${undo}`,
      ];
      await write(`${result ? resultText(result) : ''}${lines.filter(Boolean).join('\n')}\n`);
    }
    if (!isWhole && !isDryRun)
      throw new CommandFailure(ExitCode.Incomplete, 'not everything was taken back');
  }

  #undo(): string {
    return revertWords(this.#revisions, this.#target).map(shellWord).join(' ');
  }

  #leave(key: Buffer, reason: string, count: 'conflicts' | 'failed' | 'lostLeases'): void {
    this.#counts[count]++;
    const shown = shownKey(key);
    if (this.#left.length < MAX_REPORTED_KEYS) this.#left.push({ key: shown, reason });
    if (!this.#named.has(shown)) this.#target.terminal.error(`! ${quoteGo(key)} ${reason}\n`);
  }

  #stepLine({ key, wanted, current: previous }: RevertStep): string {
    if (wanted === undefined) return `- ${quoteGo(key)} is deleted\n`;
    if (previous === undefined) return `+ ${quoteGo(key)} comes back\n`;
    const change = { isDelete: false, keyValue: wanted, previous };
    return `~ ${quoteGo(key)} ${fieldsText(describeChange(change, this.#target)) || 'is reset'}\n`;
  }
}

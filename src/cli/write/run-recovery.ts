import { requireNoShortfall, type Shortfall } from '../../base/shortfall.js';
import { ALL_OBJECTS } from '../../tools/decoding/object-selector.js';
import { ALL_KEYS } from '../../tools/sources/source.js';
import {
  planRecovery,
  type Recovery,
  type RecoveryPlan,
} from '../../tools/write/recovery/recovery-plan.js';
import type { StatePlan } from '../../tools/write/state-plan.js';
import type { RevisionRun } from '../../tools/write/touched-keys.js';
import type { WriteReport } from '../../tools/write/write-report.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { undecidedShortfalls } from '../kubernetes/selection-flags.js';
import { agrees } from '../terminal/prompt.js';
import { canOffer, isAttended, offerLeftOut, tellLeftOut } from './left-out.js';
import { keysView, objectsView } from './restore-views.js';
import { revertView } from './revert-view.js';
import { type PlanView, printReport, runWrite, tellOrigin } from './write-keys.js';
import type { WriteTarget } from './write-target.js';

/*
 * The dialogue of `revert`, `undelete` and `backup restore` into a cluster: make the plan, offer to
 * include the parts of actions that it leaves out, say where its keys come from, show it, ask, write,
 * and print the result. A `PlanView` has what differs between the kinds of plans.
 */

export interface Dialogue {
  /** Whether the user must agree to every plan, and not only to one with outdated values. */
  readonly asks?: boolean;
  /** Replaces the usual view of the plan for a state. */
  readonly stateView?: ((plan: StatePlan, target: WriteTarget) => PlanView) | undefined;
  /** Whether the user has chosen to read from backups, and so expects their age. */
  readonly namesBackups?: boolean;
  /** Whether the revisions are those of whole actions, which the user has accepted. */
  readonly isWhole?: boolean;
}

/**
 * Brings data back, unless it is a dry run or the user declines.
 * @throws CommandFailure, also if something is not back
 */
export async function runRecovery(
  wanted: Recovery,
  target: WriteTarget,
  dialogue: Dialogue,
): Promise<WriteReport> {
  const { source } = wanted;
  const { terminal, isDryRun, isConfirmed } = target;
  let plan = await planFor(wanted, target);
  const view = viewOf(plan, target, dialogue);
  const selected = {
    source,
    revision: source === target.cluster ? plan.revision : undefined,
    registryPrefix: plan.registryPrefix,
    coverage: plan.coverage,
  };
  const isOffered = canOffer(target) && !dialogue.isWhole && mayWiden(wanted, target);
  const whole = isOffered ? await offerLeftOut(selected, target) : undefined;
  if (whole)
    return runRecovery(wholeActions(wanted, whole), target, { ...dialogue, isWhole: true });
  // The left-out parts of actions are named once: in the offer, before the question, or at the end.
  let isLeftOutTold = isOffered || dialogue.isWhole;

  await tellOrigin({ ...plan, source }, target);
  if (plan.outdated) terminal.error(`${capitalized(plan.outdated.text)}.\n`);
  const outdated = wanted.kind === 'objects' && dialogue.namesBackups ? undefined : plan.outdated;
  const isUnsettled = outdated !== undefined && !isConfirmed && !target.allowsIncomplete;
  const asks = dialogue.asks ? !isConfirmed : isUnsettled && isAttended(target);
  if (outdated && (target.allowsIncomplete || (isUnsettled && !asks)))
    plan = withShortfalls(plan, [outdated]);

  let rehearsal = isDryRun || asks || view.isAlwaysShown ? await view.show(plan) : undefined;
  if (!isDryRun && asks && rehearsal && rehearsal.written > 0 && !rehearsal.wouldStop) {
    if (!isLeftOutTold) await tellLeftOut(selected, target);
    isLeftOutTold = true;
    await requireAgreement(dialogue.asks ? 'Revert these changes?' : 'Restore them?', target);
    // The cluster may have changed while the user was reading. A new plan for the same revisions
    // cannot include a key that the user has not seen, and the writes of any other plan are guarded.
    if (wanted.kind === 'changes') plan = await planFor(wanted, target, plan.revision);
    rehearsal = undefined;
  }
  const report =
    isDryRun && rehearsal ? rehearsal : await runWrite(plan, { ...target, ...view.run, rehearsal });

  await printReport(report, view.summary(report), target);
  if (!isLeftOutTold && !report.isStopped) await tellLeftOut(selected, target);
  report.requireComplete();
  return report;
}

async function planFor(
  wanted: Recovery,
  target: WriteTarget,
  agreedAt?: number,
): Promise<RecoveryPlan> {
  const plan = await planRecovery(wanted, target, agreedAt);
  const selection = wanted.kind === 'state' ? undefined : wanted.selection;
  const undecided = selection ? undecidedShortfalls(selection) : [];
  // Otherwise a revert that has found only undecided objects would say that nothing has changed.
  if (plan.revert && !target.allowsIncomplete) requireNoShortfall(undecided, 'nothing was written');
  return withShortfalls(plan, undecided);
}

function withShortfalls(plan: RecoveryPlan, more: readonly Shortfall[]): RecoveryPlan {
  return { ...plan, shortfalls: [...more, ...(plan.shortfalls ?? [])] };
}

function viewOf(
  { revert, state }: RecoveryPlan,
  target: WriteTarget,
  { stateView }: Dialogue,
): PlanView {
  if (revert) return revertView(revert, target);
  return state ? (stateView?.(state, target) ?? keysView(target)) : objectsView(target);
}

/**
 * Accepting the offer replaces the plan by one that takes back the changes of whole actions. That
 * would ignore a state that the user has named, and `--overwrite`.
 */
function mayWiden(wanted: Recovery, { overwrites }: WriteTarget): boolean {
  if (wanted.kind !== 'objects') return wanted.kind === 'changes';
  return wanted.revision === undefined && !overwrites;
}

/** Takes back every change in some revisions, without the prefix or selection that the user gave. */
function wholeActions(wanted: Recovery, runs: readonly RevisionRun[]): Recovery {
  const registryPrefix = wanted.kind === 'state' ? undefined : wanted.selection?.registryPrefix;
  const selection = registryPrefix === undefined ? undefined : { ...ALL_OBJECTS, registryPrefix };
  const changes =
    wanted.kind === 'changes' ? wanted : { source: wanted.source, onlyDeletions: true };
  return { ...changes, kind: 'changes', runs, range: ALL_KEYS, selection, isLastChange: false };
}

/** @throws CommandFailure if the user declines, or cannot be asked */
async function requireAgreement(
  question: string,
  { terminal, isJson }: WriteTarget,
): Promise<void> {
  if (!isJson && (await agrees(terminal, question))) return;
  const isScript = isJson || !terminal.errorIsTerminal;
  const hint = isScript ? '--yes carries out the plan without asking' : undefined;
  throw new CommandFailure(ExitCode.Error, 'nothing was changed', { hint });
}

function capitalized(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}

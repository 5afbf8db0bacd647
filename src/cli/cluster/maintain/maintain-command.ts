import type { Flags } from '../../../base/flags/declaration.js';
import { humanizeBytes } from '../../../base/go-format.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import {
  carryOut,
  type StepResult,
  stopReason,
} from '../../../tools/cluster/maintain/carry-out.js';
import {
  type ClusterState,
  type ConnectedMember,
  type ConnectOptions,
  connectMembers,
  fullMembers,
  readMembers,
  UnhealthyClusterError,
} from '../../../tools/cluster/maintain/members.js';
import type { Step } from '../../../tools/cluster/maintain/plan.js';
import { WriteCheck } from '../../../tools/write/write-check.js';
import { noArguments } from '../../args/argument-count.js';
import { SourceCommand } from '../../bases/source-command.js';
import type { Session } from '../../connection/session.js';
import { CommandFailure, ExitCode } from '../../exit.js';
import { abortedBySignals } from '../../terminal/interruption.js';
import { agrees } from '../../terminal/prompt.js';
import { WIPE_LINE } from '../../terminal/status-line.js';
import { tellUnchecked } from '../../write/unchecked.js';
import {
  freedBytes,
  leftOutText,
  membersText,
  planJson,
  resultJson,
  resultText,
  stepJson,
  stepText,
} from './plan-text.js';

const NO_ARGUMENTS =
  'this command takes no arguments: it works on all members of the cluster of --endpoints';

/** A plan for a cluster. */
export interface Plan {
  readonly state: ClusterState;
  readonly members: readonly ConnectedMember[];
  readonly steps: readonly Step[];
  /** Additional information that is printed before the steps. */
  readonly text?: string | undefined;
  readonly json?: object | undefined;
  /**
   * Set if the steps cannot reach the goal of the command, and says why. The command then carries
   * them out all the same, and fails afterwards with this message.
   */
  readonly unreachable?: string | undefined;
}

/**
 * Base of `maintain defrag` and `maintain recover-space`. Both examine the cluster, make a plan
 * (`tools/cluster/maintain/plan.ts`), and offer it to the user.
 */
export abstract class MaintainCommand<Declared extends Flags> extends SourceCommand<Declared> {
  protected override readonly loggerName = undefined;

  /**
   * Connects to all members and reads their state.
   * @throws CommandFailure if the cluster is not healthy; being out of space does not count as
   *   unhealthy
   */
  protected async examine(
    session: Session,
    quotaOf?: ConnectOptions['quotaOf'],
  ): Promise<{ readonly members: readonly ConnectedMember[]; readonly state: ClusterState }> {
    noArguments(this.parsedArguments.positionals, NO_ARGUMENTS);
    const callOptions = () => session.deadline();
    try {
      const members = await connectMembers({
        client: await session.client(),
        endpoints: session.endpoints,
        connect: (endpoint) => session.client([endpoint]),
        callOptions,
        quotaOf,
      });
      const state = await readMembers(members, callOptions);
      return {
        members,
        state: { ...state, full: await fullMembers(members, callOptions, state.leader) },
      };
    } catch (error) {
      if (!(error instanceof UnhealthyClusterError)) throw error;
      throw new CommandFailure(ExitCode.Error, error.message, {
        cause: error,
        hint: 'Nothing was changed. All members must be healthy before maintenance.',
      });
    }
  }

  /**
   * Prints a plan and, if the user agrees, carries it out. With JSON output there is no question,
   * so only `--yes` carries it out.
   * @throws CommandFailure if there are steps, and neither agreement nor `--dry-run`
   */
  protected async offer(plan: Plan, session: Session): Promise<void> {
    const { state, steps, text = '', unreachable } = plan;
    const asJson = this.requireFormat('simple', 'json') === 'json';
    const isDryRun = this.parsedArguments.flags['dry-run'] === true;
    const isWanted = !isDryRun && this.parsedArguments.flags.yes === true;
    const asked = { ...planJson(state, steps), ...plan.json };
    if (asJson && isWanted) {
      const { json, failure } = await this.#run(plan, session, true);
      await this.write(`${JSON.stringify({ plan: asked, result: json })}\n`);
      if (failure !== undefined) throw failure;
      return;
    }
    const voter = plan.members.find(({ isLearner }) => !isLearner);
    const check = voter && new WriteCheck(voter.client, () => session.deadline());
    const isDenied = isDryRun && steps.length > 0 && (await check?.deniesMaintenance());
    const unchecked = tellUnchecked(check?.unchecked ?? [], this.terminal);
    const list = steps.map((step, at) => `  ${at + 1}. ${stepText(step)}\n`).join('');
    await this.write(
      asJson
        ? `${JSON.stringify({ plan: asked, unchecked })}\n`
        : `${membersText(state)}${text}${list && `\nPlan:\n${list}`}${leftOutText(state, steps)}`,
    );
    if (isDenied) {
      const text = 'only a user with the role root may carry out this plan';
      requireNoShortfall([{ kind: 'not-written', text }], 'the plan would fail');
    }
    if (isDryRun || steps.length === 0) {
      if (unreachable !== undefined) throw new CommandFailure(ExitCode.Error, unreachable);
      return;
    }
    if (!isWanted && (asJson || !(await agrees(this.terminal, 'Carry out this plan?')))) {
      // A script must not take a printed plan for work that was done.
      const hint = '--yes carries out the plan, and --dry-run only prints it';
      throw new CommandFailure(ExitCode.Error, 'nothing was changed', { hint });
    }
    const { failure, freed } = await this.#run(plan, session, false);
    if (failure !== undefined) throw failure;
    await this.write(`Done: the databases are ${humanizeBytes(Math.max(0, freed))} smaller.\n`);
  }

  /**
   * Carries out a plan. A failure is returned, not thrown, so that the JSON result can be printed
   * first.
   */
  async #run(
    { state: { leader }, members, steps, unreachable }: Plan,
    session: Session,
    isSilent: boolean,
  ): Promise<{ readonly json: object; readonly failure?: CommandFailure; readonly freed: number }> {
    const signal = abortedBySignals();
    const label = (at: number): string => `${at + 1}/${steps.length}`;
    signal.addEventListener('abort', () =>
      this.terminal.error('Stopping after this step. Press Ctrl-C again to exit immediately.\n'),
    );
    const results: StepResult[] = [];
    const onStep = (step: Step): void => {
      if (isSilent || !this.terminal.errorIsTerminal) return;
      this.terminal.error(`${WIPE_LINE}${label(results.length)} ${stepText(step)} ...`);
    };
    const callOptions = () => session.deadline();
    const options = { leader, members, clock: nodeClock, callOptions, signal, onStep };
    let failure: CommandFailure | undefined;
    let reason: string | undefined;
    try {
      for await (const result of carryOut(steps, options)) {
        if (!isSilent) await this.write(`${label(results.length)} ${resultText(result)}\n`);
        results.push(result);
      }
      reason = unreachable;
      if (reason !== undefined) failure = new CommandFailure(ExitCode.Error, reason);
    } catch (error) {
      reason = stopReason(error);
      failure = stopped(reason, steps, results.length, error);
    }
    const json = {
      done: results.map(resultJson),
      remaining: steps.slice(results.length).map(stepJson),
      freed_bytes: freedBytes(results),
      error: reason,
    };
    return { json, freed: freedBytes(results), ...(failure === undefined ? {} : { failure }) };
  }
}

function stopped(
  reason: string,
  steps: readonly Step[],
  done: number,
  cause: unknown,
): CommandFailure {
  const list = (some: readonly Step[]): string =>
    some.length === 0 ? 'nothing' : some.map(stepText).join('; ');
  const hint = `Done: ${list(steps.slice(0, done))}\nNot done: ${list(steps.slice(done))}\nRun the command again to plan the rest.`;
  const message = `stopped at step ${done + 1} of ${steps.length}: ${reason}`;
  return new CommandFailure(ExitCode.Error, message, { cause, hint });
}

import { boolFlag } from '../../base/flags/declaration.js';
import { quoteGo } from '../../base/go-format.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import type { Client } from '../../client/client.js';
import type {
  ApplyResult,
  KeyOutcome,
  KeyResult,
  WritePlan,
} from '../../tools/write/apply-plan.js';
import { CommandFailure, ExitCode } from '../exit.js';
import { callFailure, type Session } from '../frame/connection/session.js';
import { ProgressLine } from '../frame/terminal/progress-line.js';
import type { Terminal } from '../frame/terminal/terminal.js';
import { JsonObject } from '../output/go-json.js';

/** The flags of the commands that write many keys. */
export const WRITE_FLAGS = {
  overwrite: boolFlag('also overwrite keys that were changed since'),
  'without-leases': boolFlag(
    'write keys whose lease is gone without a lease, so that they stay until they are deleted',
  ),
  'dry-run': boolFlag('write nothing; list on stderr what would be written'),
};

/** Why a key is not as wanted. A result without a text is not listed. */
export type Reasons = Readonly<Partial<Record<KeyResult, string>>>;

export const REASONS: Reasons = {
  kept: 'has another value or lease, and stays as it is',
  newer: 'was changed meanwhile',
  'no-lease': 'had a lease that has ended',
  'too-large': 'is too large for the server',
  bitmap: 'stays as it is, because it records the addresses and ports that are in use now',
  'changed-again': 'was written, but another client has changed it again',
  'deleted-again': 'was written, but has been deleted again',
};

export interface WriteKeysOptions {
  readonly client: Client;
  readonly session: Session;
  readonly terminal: Terminal;
  readonly isDryRun: boolean;
  /** Default: {@link listOutcomes} with the usual reasons. */
  readonly onOutcomes?: (outcomes: readonly KeyOutcome[]) => void | Promise<void>;
}

/**
 * Applies a plan and shows the progress.
 * @throws the error of a failed call or, if some keys were already written, a CommandFailure whose
 *   hint says how many
 */
export async function writeKeys(plan: WritePlan, options: WriteKeysOptions): Promise<ApplyResult> {
  const { client, session, terminal, isDryRun, onOutcomes = listOutcomes(options) } = options;
  const { applyPlan } = await import('../../tools/write/apply-plan.js');
  const progress = new ProgressLine(terminal, nodeClock, 'writing');
  let written = 0;
  try {
    return await applyPlan(plan, {
      client,
      isDryRun,
      callOptions: () => session.deadline(),
      onOutcomes: (outcomes) => {
        if (isDryRun || outcomes.some(({ result }) => result in REASONS)) progress.end();
        return onOutcomes(outcomes);
      },
      onProgress: ({ done, isLast }) => {
        written = done;
        if (isLast) progress.end();
        else progress.update(0, 0, keys(done));
      },
    });
  } catch (error) {
    if (written === 0 || isDryRun) throw error;
    const { exitCode, message, cause, hint } = callFailure(error);
    const done = `${keys(written)} written before; the command can be repeated`;
    const hints = hint === undefined ? done : `${hint}\n${done}`;
    throw new CommandFailure(exitCode, message, { cause, hint: hints });
  }
}

/** Lists on stderr the keys that are not as wanted, and in a dry run those that would be written. */
export function listOutcomes(
  { terminal, isDryRun }: Pick<WriteKeysOptions, 'terminal' | 'isDryRun'>,
  reasons = REASONS,
): (outcomes: readonly KeyOutcome[]) => void {
  const lineOf = (outcome: KeyOutcome): string => {
    if (!isDryRun || outcome.change === undefined) return reasonLine(outcome, reasons);
    const sign = { created: '+', replaced: '~', deleted: '-' }[outcome.change];
    return `${sign} ${quoteGo(outcome.key)} would be ${outcome.change}\n`;
  };
  return (outcomes) => {
    const text = outcomes.map(lineOf).join('');
    if (text !== '') terminal.error(text);
  };
}

export function reasonLine({ key, result }: KeyOutcome, reasons: Reasons): string {
  return result in reasons ? `! ${quoteGo(key)} ${reasons[result]}\n` : '';
}

/** @throws CommandFailure if keys that were to be written are missing for a reason that no flag covers */
export function requireWritten({ counts }: ApplyResult): void {
  if (counts['too-large'] > 0) {
    throw new CommandFailure(
      ExitCode.Error,
      `too large to be written: ${keys(counts['too-large'])}`,
      {
        hint: "raise the server's --max-request-bytes and, above 2 MiB, that of this command; then repeat it",
      },
    );
  }
  if (counts['deleted-again'] > 0) {
    throw new CommandFailure(
      ExitCode.Incomplete,
      `deleted again: ${keys(counts['deleted-again'])}`,
      {
        hint: 'a client is still deleting keys, or their lease has ended; stop that, and repeat the command',
      },
    );
  }
}

/**
 * Returns one line with the number of written keys, followed by lines that say why other keys were
 * not written.
 * @param objects the number of Kubernetes objects that were written besides
 */
export function countsText(result: ApplyResult, done: string, objects = 0): string {
  const { written, unchanged, 'no-lease': lost } = result.counts;
  const newer = newerCount(result);
  const lines = [`${keys(written + objects)} ${done}`];
  if (result.grantedLeases) lines.push(`leases ${done}: ${result.grantedLeases}`);
  if (unchanged > 0) lines.push(`already as wanted: ${keys(unchanged)}`);
  if (newer > 0) lines.push(`kept because changed since: ${keys(newer)} (see --overwrite)`);
  if (lost > 0)
    lines.push(`left out because the lease is gone: ${keys(lost)} (see --without-leases)`);
  return `${lines.join('\n')}\n`;
}

/** @param kubernetes the reports on restored Kubernetes objects, as JSON */
export function countsJson(result: ApplyResult, objects = 0, kubernetes?: string): string {
  const { counts } = result;
  const json = new JsonObject()
    .requiredNumber('written', counts.written + objects)
    .requiredNumber('unchanged', counts.unchanged)
    .requiredNumber('newer', newerCount(result))
    .requiredNumber('without_lease', counts['no-lease'])
    .number('too_large', counts['too-large'])
    .number('changed_again', counts['changed-again'])
    .number('deleted_again', counts['deleted-again'])
    .raw('granted_leases', result.grantedLeases?.toString())
    .raw('kubernetes', kubernetes);
  return `${json}\n`;
}

function newerCount({ counts }: ApplyResult): number {
  return counts.newer + counts.kept + counts.bitmap;
}

function keys(count: number): string {
  return `${count} ${count === 1 ? 'key' : 'keys'}`;
}

/** The loop of `batch` for commands that come from a file or a pipe. */

import type { BatchContext, Invocation } from '../../bases/base-command.js';
import { ExitCode } from '../../exit.js';
import { writeOutput } from '../../output/output.js';
import type { Terminal } from '../../terminal/terminal.js';
import { resultLine } from './batch-terminal.js';
import { checkedLines } from './checked-lines.js';
import { commandWordsOf, lineCheck } from './line-check.js';
import { type CommandResult, LineRunner } from './line-runner.js';
import { lineMask } from './shown-line.js';

interface ScriptOptions {
  readonly invocation: Invocation;
  /** The command line of `batch`, whose global flags apply to all commands. */
  readonly input: BatchContext['input'];
  /** The file with the commands, or `-` for stdin. */
  readonly path: string;
  /** How many commands may run at the same time. */
  readonly jobs: number;
  /** Whether further commands start after one has failed (`--keep-going`). */
  readonly keepsGoing: boolean;
  /** Whether each command's exit code and output are printed as a line of JSON (`--results`). */
  readonly printsResults: boolean;
}

/** A line that was run. */
interface Outcome extends CommandResult {
  /** The number of the line, from 1. */
  readonly line: number;
  /** The line without its secrets; empty if results are not printed. */
  readonly command: string;
}

/**
 * Runs the commands, and prints their outputs in the order of the lines.
 * @returns the commands that have failed, in the same order
 * @throws CommandFailure if the input cannot be read, or a line is refused before it runs
 */
export async function runScript(options: ScriptOptions): Promise<Outcome[]> {
  const { invocation, input, path, jobs, keepsGoing, printsResults } = options;
  const { terminal } = invocation;
  const runner = new LineRunner(
    invocation,
    input,
    printsResults || jobs > 1 ? 'captured' : 'direct',
  );
  // With --keep-going only the shell syntax is checked in advance. A line with an unknown command
  // or flag fails when its turn comes, and the batch continues.
  const check = keepsGoing ? commandWordsOf : lineCheck(invocation);
  const mask = lineMask(invocation);
  const failed: Outcome[] = [];
  const mustStop = (): boolean => failed.length > 0 && !keepsGoing;
  const finish = async (outcome: Outcome): Promise<void> => {
    await printOutcome(terminal, outcome, printsResults);
    if (outcome.exitCode !== ExitCode.Success) failed.push(outcome);
  };
  // Each command's printing is chained to that of the command before it. So outputs appear in line
  // order, and they appear even while this loop is waiting for the next input line.
  let lastPrinted = Promise.resolve();
  const unfinished: Promise<void>[] = [];
  try {
    let lineCount = 0;
    for await (const text of checkedLines(path, terminal, printsResults, check)) {
      if (mustStop()) break;
      const line = ++lineCount;
      const running = runner.start(text);
      if (running === undefined) continue;
      const command = printsResults ? mask(text.trim()) : '';
      lastPrinted = lastPrinted.then(async () => finish({ line, command, ...(await running) }));
      // Avoid an unhandled rejection. The promise is awaited below, which reports the error.
      lastPrinted.catch(() => {});
      unfinished.push(lastPrinted);
      if (unfinished.length >= jobs) await unfinished.shift();
      if (mustStop()) break;
    }
  } finally {
    // Commands that have started are completed, even if a later line is refused.
    await lastPrinted.finally(() => runner.closeClients());
  }
  return failed;
}

async function printOutcome(
  terminal: Terminal,
  { output, ...outcome }: Outcome,
  asJson: boolean,
): Promise<void> {
  if (output !== undefined && asJson) {
    await writeOutput(terminal, resultLine(outcome, output));
  } else if (output !== undefined) {
    if (output.stdout.length > 0) terminal.out(Buffer.concat(output.stdout));
    if (output.stderr.length > 0) terminal.error(Buffer.concat(output.stderr));
  }
  await terminal.outDrained?.();
}

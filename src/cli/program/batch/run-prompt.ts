/** The interactive prompt that `etcdkit batch` shows on a terminal. */

import { shownText } from '../../../base/shown-key.js';
import { findCommand, UnknownCommandError } from '../../args/command-tree.js';
import type { BatchContext, Invocation } from '../../bases/base-command.js';
import { programTree } from '../../catalog/program-tree.js';
import { ExitCode } from '../../exit.js';
import { asPromptCommand, EXIT_BY_CTRL_C } from '../../terminal/interruption.js';
import { LineRunner } from './line-runner.js';
import { PromptHistory } from './prompt-history.js';
import { lineMask } from './shown-line.js';
import { TypedLines } from './typed-lines.js';

interface PromptOptions {
  readonly invocation: Invocation;
  readonly input: BatchContext['input'];
  /** Whether pasted lines go on after one has failed. */
  readonly keepsGoing: boolean;
}

/** Runs the commands that the user types, and returns the exit code of the last one. */
export async function runPrompt(options: PromptOptions): Promise<number> {
  const runner = new LineRunner(options.invocation, options.input, 'prompt');
  try {
    return await readAndRun(options, runner);
  } finally {
    runner.closeClients();
  }
}

async function readAndRun(options: PromptOptions, runner: LineRunner): Promise<number> {
  const { invocation, input, keepsGoing } = options;
  const { program, commands, terminal } = invocation;
  const tree = programTree(program, commands);
  const isCommand = (line: string): boolean => {
    try {
      const words = line.split(/\s+/);
      return findCommand(tree, words.slice(words[0] === program ? 1 : 0)).path.length > 1;
    } catch (error) {
      if (error instanceof UnknownCommandError) return false;
      throw error;
    }
  };
  const history = await PromptHistory.open(terminal);
  const mask = lineMask(invocation);
  const lines = new TypedLines(invocation, input);
  const cluster = clusterName(input, terminal.environment);
  const prompt = `${cluster === undefined ? program : shownText(cluster)}> `;
  terminal.error('Tab completes commands and keys, "help" lists the commands, and Ctrl-D exits.\n');
  let exitCode: number = ExitCode.Success;
  for (;;) {
    const line = await lines.next(prompt, history.lines);
    if (line === undefined || /^\s*(exit|quit)\s*$/.test(line)) return exitCode;
    if (line.trim() === '') continue;
    if (mask(line) === line) await history.add(line, isCommand(line));
    const code = await runLine(line, runner, terminal);
    if (code === undefined) continue;
    exitCode = code;
    const goesOn = code === ExitCode.Success || (keepsGoing && code !== EXIT_BY_CTRL_C);
    const dropped = goesOn ? 0 : lines.dropWaiting();
    if (dropped > 0) terminal.error(`pasted lines that were not run: ${dropped}\n`);
  }
}

/**
 * Runs a line and returns its exit code, or undefined if it has no command. Ctrl-C closes the
 * command's connections. This still waits until the command has ended, so that it cannot go on
 * writing keys while the user already sees the next prompt.
 */
function runLine(
  line: string,
  runner: LineRunner,
  terminal: Invocation['terminal'],
): Promise<number | undefined> {
  return asPromptCommand(async (signal) => {
    signal.addEventListener('abort', () => {
      terminal.error(
        '\nInterrupted. If the command does not end, another Ctrl-C leaves the prompt.\n',
      );
      runner.closeClients();
    });
    const code = (await runner.start(line))?.exitCode;
    if (signal.aborted && code === ExitCode.Success)
      terminal.error('The command ran to completion.\n');
    return signal.aborted ? EXIT_BY_CTRL_C : code;
  });
}

/**
 * Returns the name of the cluster for the prompt. As when connecting, `--endpoints` wins over
 * `--context`, and a command is refused if ETCDCTL_ENDPOINTS names another cluster.
 */
function clusterName(
  { flags, given }: BatchContext['input'],
  environment: Invocation['terminal']['environment'],
): string | undefined {
  if (given.has('endpoints')) return String(flags.endpoints);
  return given.has('context') ? String(flags.context) : environment.ETCDCTL_ENDPOINTS || undefined;
}

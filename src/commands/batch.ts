import { boolFlag, valueFlag } from '../base/flags/declaration.js';
import type { ParsedArguments } from '../cli/args/flag-set.js';
import { BaseCommand } from '../cli/bases/base-command.js';
import type { Section } from '../cli/catalog/programs.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { withPassword } from '../cli/program/batch/batch-password.js';
import { runScript } from '../cli/program/batch/run-script.js';

const FLAGS = {
  'keep-going': boolFlag('continue after a command has failed'),
  jobs: valueFlag('uint', '1', 'number of commands that run at the same time', { short: 'j' }),
  results: boolFlag(
    'print a JSON object for each command: line, command, exitCode, stdout, stderr',
  ),
};
const MAX_JOBS = 10_000;

/**
 * `batch`, which etcdctl lacks: runs many commands in one process, which saves each of them the
 * start of a process, a connection and a login. The commands come from a file or a pipe, or are
 * typed at an interactive prompt.
 */
export default class Batch extends BaseCommand<typeof FLAGS> {
  static override summary = 'Runs commands from a file or a prompt over one connection';
  static override description =
    'Reads commands from a file, or from standard input, and runs them in this order. Lines are quoted as for a shell; "#" starts a comment. Other shell syntax, such as redirections and variables, is refused before any command runs. So are unknown commands and flags, unless --keep-going is set. Global flags apply to all commands. Stops at the first command that fails and exits with its exit code. On a terminal, etcdkit shows a prompt instead, with line editing, completion of commands and keys, and a history in ~/.local/state/etcdkit. Lines that may have a password, or that begin with a space, stay out of the history.';
  static override knownAs = [
    'shell|repl|cli|console|interactive|prompt|connect',
    'context|config use|use-context|switch NAME => --context NAME # There is no current context: add --context to each command, or open a prompt with it',
    'use|use-context|switch NAME => --context NAME # There is no current context: add --context to each command, or open a prompt with it',
  ];
  static override usage = 'batch [options] [file]';
  static override examples = [
    '<%= config.bin %> batch commands.txt',
    "# Continue after failures, and print each result as JSON\nprintf 'put a 1\\nget a\\n' | <%= config.bin %> batch --keep-going --results",
  ];
  static override section: Section = 'Utility commands';
  static override flags = FLAGS;
  static override isOwn = true;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, positionals } = input;
    if (positionals.length > 1) throw badArguments('batch takes one file, or - for stdin');
    const jobs = Number(flags.jobs);
    if (jobs < 1 || jobs > MAX_JOBS) throw badArguments(`--jobs must be from 1 to ${MAX_JOBS}`);
    const path = positionals[0] ?? '-';
    if (path === '-' && !flags.results && jobs === 1 && this.#isAtKeyboard()) {
      return this.#prompt(input);
    }
    const failed = await runScript({
      invocation: this.invocation,
      // Ask once for a missing password, unless the commands come from stdin: the question would
      // then take a command for its answer.
      input: path === '-' ? input : await withPassword(input, this.terminal),
      path,
      jobs,
      keepsGoing: flags['keep-going'],
      printsResults: flags.results,
    });
    const [first] = failed;
    if (first === undefined) return;
    const others = failed.length === 1 ? '' : `, and ${failed.length - 1} more failed`;
    throw new CommandFailure(first.exitCode, `the command in line ${first.line} failed${others}`);
  }

  /** Whether a person types the input and sees the output. Only `etcdkit` offers a prompt. */
  #isAtKeyboard(): boolean {
    const { stdin, outIsTerminal } = this.terminal;
    const isTyped = 'isTTY' in stdin && stdin.isTTY === true;
    return this.invocation.program === 'etcdkit' && isTyped && outIsTerminal === true;
  }

  async #prompt(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { runPrompt } = await import('../cli/program/batch/run-prompt.js');
    const exitCode = await runPrompt({
      invocation: this.invocation,
      input: await withPassword(input, this.terminal),
      keepsGoing: input.flags['keep-going'],
    });
    if (exitCode !== ExitCode.Success) throw new CommandFailure(exitCode);
  }
}

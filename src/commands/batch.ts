import { boolFlag, type Flags, valueFlag } from '../base/flags/declaration.js';
import { badArguments, CommandFailure, ExitCode } from '../cli/exit.js';
import { findCommand, UnknownCommandError } from '../cli/frame/args/command-tree.js';
import type { ParsedArguments } from '../cli/frame/args/flag-set.js';
import { BaseCommand, type BatchContext } from '../cli/frame/bases/base-command.js';
import { BatchTerminal, KeptOutput, resultLine } from '../cli/frame/batch/batch-terminal.js';
import { checkedLines } from '../cli/frame/batch/checked-lines.js';
import { commandWordsOf, lineCheck } from '../cli/frame/batch/line-check.js';
import { LineError } from '../cli/frame/batch/split-line.js';
import { unsuitability } from '../cli/frame/batch/unsuitable-commands.js';
import { programTree } from '../cli/frame/catalog/program-tree.js';
import type { Section } from '../cli/frame/catalog/programs.js';
import { SharedClients } from '../cli/frame/connection/shared-clients.js';
import { askSecret } from '../cli/frame/terminal/prompt.js';
import type { Terminal } from '../cli/frame/terminal/terminal.js';
import { writeOutput } from '../cli/output/output.js';

const FLAGS = {
  'keep-going': boolFlag('continue after a command has failed'),
  jobs: valueFlag('uint', '1', 'number of commands that run at the same time', { short: 'j' }),
  results: boolFlag(
    'print a JSON object for each command: line, command, exitCode, stdout, stderr',
  ),
};
const MAX_JOBS = 10_000;

/** A line that was run. */
interface Outcome {
  readonly line: number;
  readonly command: string;
  readonly exitCode: number;
  /** Undefined if the command has already printed its output. */
  readonly output: KeptOutput | undefined;
}

/** `batch`, which etcdctl lacks: runs the commands of a file in one process. */
export default class Batch extends BaseCommand<typeof FLAGS> {
  static override summary = 'Runs many commands, one a line, over one connection';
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
    "# Go on after failures, and print each result as JSON\nprintf 'put a 1\\nget a\\n' | <%= config.bin %> batch --keep-going --results",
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
    const keepsOutput = flags.results || jobs > 1;
    if (path === '-' && !keepsOutput && this.#isAtKeyboard()) return this.#prompt(input);
    const shared = path === '-' ? input : await withPassword(input, this.terminal);
    const clients = new SharedClients();
    const run = this.#runner({ input: shared, clients }, keepsOutput);
    // With --keep-going a command that cannot run is one of the failures to go on after.
    const check = flags['keep-going'] ? commandWordsOf : lineCheck(this.invocation);
    const failed: Outcome[] = [];
    const isOver = (): boolean => failed.length > 0 && !flags['keep-going'];
    const finish = async (started: Promise<Outcome>): Promise<void> => {
      const outcome = await started;
      await this.#print(outcome, flags.results);
      if (outcome.exitCode !== ExitCode.Success) failed.push(outcome);
    };
    // Outputs are printed in line order, even while the loop is waiting for the next input line.
    const waiting: Promise<void>[] = [];
    let last = Promise.resolve();
    try {
      let line = 0;
      for await (const text of checkedLines(path, this.terminal, flags.results, check)) {
        if (isOver()) break;
        const outcome = run(text, ++line);
        if (outcome === undefined) continue;
        last = last.then(() => finish(outcome));
        // Avoid an unhandled rejection. The promise is awaited below, which reports the error.
        last.catch(() => {});
        waiting.push(last);
        if (waiting.length >= jobs) await waiting.shift();
        if (isOver()) break;
      }
    } finally {
      // Commands that have started are completed, even if a later line is refused.
      await last.finally(() => clients.close());
    }
    const [first] = failed;
    if (first === undefined) return;
    const others = failed.length === 1 ? '' : `, and ${failed.length - 1} more failed`;
    throw new CommandFailure(first.exitCode, `the command in line ${first.line} failed${others}`);
  }

  #isAtKeyboard(): boolean {
    const { stdin, outIsTerminal } = this.terminal;
    const isTyped = 'isTTY' in stdin && stdin.isTTY === true;
    return this.invocation.program === 'etcdkit' && isTyped && outIsTerminal === true;
  }

  async #prompt(typed: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { runPrompt } = await import('../cli/frame/batch/run-prompt.js');
    const input = await withPassword(typed, this.terminal);
    const clients = new SharedClients();
    const run = this.#runner({ input, clients }, false, true);
    const exitCode = await runPrompt({
      invocation: this.invocation,
      input,
      keepsGoing: typed.flags['keep-going'],
      endCalls: () => clients.close(),
      run: async (line) => (await run(line, 0))?.exitCode,
    }).finally(() => clients.close());
    if (exitCode !== ExitCode.Success) throw new CommandFailure(exitCode);
  }

  /**
   * Returns a function that runs a line. That function returns undefined if the line has no
   * command.
   */
  #runner(context: BatchContext, keepsOutput: boolean, isPrompt = false) {
    const { program, commands, runLine } = this.invocation;
    if (runLine === undefined) throw new Error('batch can only be run from the command line');
    const terminal = new BatchTerminal(this.terminal, keepsOutput, isPrompt);
    const tree = programTree(program, commands);

    const exitCodeOf = async (argv: readonly string[] | LineError): Promise<number> => {
      const refusal = argv instanceof LineError ? argv.message : refusalOf(argv);
      if (refusal === undefined) return runLine(argv as readonly string[], terminal, context);
      terminal.error(`Error: ${refusal}\n`);
      return ExitCode.BadArguments;
    };
    const refusalOf = (argv: readonly string[]): string | undefined => {
      try {
        const { node } = findCommand(tree, argv);
        return node.id === undefined ? undefined : unsuitability(node.id, argv);
      } catch (error) {
        // Do not refuse an unknown command here. Running the line reports the error.
        if (error instanceof UnknownCommandError) return undefined;
        throw error;
      }
    };
    return (text: string, line: number): Promise<Outcome> | undefined => {
      const argv = wordsOf(text);
      if (!(argv instanceof LineError) && argv.length === 0) return undefined;
      const outcome = { line, command: text.trim() };
      if (!keepsOutput) {
        return exitCodeOf(argv).then((exitCode) => ({ ...outcome, exitCode, output: undefined }));
      }
      const output = new KeptOutput();
      return terminal
        .keeping(output, () => exitCodeOf(argv))
        .then((exitCode) => ({ ...outcome, exitCode, output }));
    };
  }

  async #print({ output, ...outcome }: Outcome, asResult: boolean): Promise<void> {
    if (output !== undefined && asResult) {
      await writeOutput(this.terminal, resultLine(outcome, output));
    } else if (output !== undefined) {
      if (output.stdout.length > 0) this.terminal.out(Buffer.concat(output.stdout));
      if (output.stderr.length > 0) this.terminal.error(Buffer.concat(output.stderr));
    }
    await this.terminal.outDrained?.();
  }
}

/** Asks for the password of `--user` if it is missing, so that the commands need not ask. */
async function withPassword(
  input: ParsedArguments<Flags>,
  terminal: Terminal,
): Promise<ParsedArguments<Flags>> {
  const { flags, given } = input;
  const user = given.has('user') ? String(flags.user) : await userOfContext(input, terminal);
  const isMissing = !user.includes(':') && !given.has('password') && !given.has('auth-jwt-token');
  if (user === '' || !isMissing) return input;
  const password = await askSecret(terminal, 'Password: ');
  return { ...input, flags: { ...flags, password }, given: new Set([...given, 'password']) };
}

function wordsOf(text: string): string[] | LineError {
  try {
    return commandWordsOf(text);
  } catch (error) {
    if (error instanceof LineError) return error;
    throw error;
  }
}

/** Returns the user of `--context`, if it counts and nothing supplies its password. */
async function userOfContext(
  { flags: values, given }: ParsedArguments<Flags>,
  { environment }: Terminal,
): Promise<string> {
  if (!given.has('context')) return '';
  const { ContextsFile } = await import('../cli/frame/connection/contexts-file.js');
  const file = new ContextsFile({ values, given }, environment);
  const { user = '', password } = await file.get(String(values.context));
  const { ETCDCTL_USER, ETCDCTL_PASSWORD, ETCDCTL_AUTH_JWT_TOKEN } = environment;
  return password || ETCDCTL_USER || ETCDCTL_PASSWORD || ETCDCTL_AUTH_JWT_TOKEN ? '' : String(user);
}

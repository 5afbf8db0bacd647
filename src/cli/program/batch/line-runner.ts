import { type CommandNode, findCommand, UnknownCommandError } from '../../args/command-tree.js';
import type { BatchContext, Invocation } from '../../bases/base-command.js';
import { programTree } from '../../catalog/program-tree.js';
import { SharedClients } from '../../connection/shared-clients.js';
import { ExitCode } from '../../exit.js';
import { type BatchMode, BatchTerminal, CapturedOutput } from './batch-terminal.js';
import { commandWordsOf } from './line-check.js';
import { LineError } from './split-line.js';
import { unsuitability } from './unsuitable-commands.js';

/** How the command in one line has ended. */
export interface CommandResult {
  readonly exitCode: number;
  /** Undefined if the command has already printed its output. */
  readonly output: CapturedOutput | undefined;
}

/**
 * Runs single lines of `batch` as commands in this process, for a script (`run-script.ts`) or for
 * the prompt (`run-prompt.ts`). All commands inherit the global flags of `batch`, and share their
 * connections.
 */
export class LineRunner {
  readonly #runLine: NonNullable<Invocation['runLine']>;
  readonly #context: BatchContext;
  readonly #mode: BatchMode;
  readonly #terminal: BatchTerminal;
  readonly #tree: CommandNode;

  /** @param input the command line of `batch` itself */
  constructor(invocation: Invocation, input: BatchContext['input'], mode: BatchMode) {
    const { program, commands, terminal, runLine } = invocation;
    if (runLine === undefined) throw new Error('batch can only be run from the command line');
    this.#runLine = runLine;
    this.#context = { input, clients: new SharedClients() };
    this.#mode = mode;
    this.#terminal = new BatchTerminal(terminal, mode);
    this.#tree = programTree(program, commands);
  }

  /** Starts the command in a line. Returns undefined for an empty line or a comment. */
  start(text: string): Promise<CommandResult> | undefined {
    const words = wordsOrError(text);
    if (!(words instanceof LineError) && words.length === 0) return undefined;
    if (this.#mode !== 'captured') {
      return this.#run(words).then((exitCode) => ({ exitCode, output: undefined }));
    }
    const output = new CapturedOutput();
    return this.#terminal
      .capturing(output, () => this.#run(words))
      .then((exitCode) => ({ exitCode, output }));
  }

  /** Closes the connections, which ends all calls on them. A later command connects again. */
  closeClients(): void {
    this.#context.clients.close();
  }

  /** Returns the exit code. A line that cannot be run fails like a command with bad arguments. */
  async #run(words: readonly string[] | LineError): Promise<number> {
    if (words instanceof LineError) return this.#refuse(words.message);
    const reason = this.#unsuitability(words);
    if (reason !== undefined) return this.#refuse(reason);
    return this.#runLine(words, this.#terminal, this.#context);
  }

  #refuse(reason: string): number {
    this.#terminal.error(`Error: ${reason}\n`);
    return ExitCode.BadArguments;
  }

  /** Returns why the command cannot be part of a batch, or undefined if it can. */
  #unsuitability(words: readonly string[]): string | undefined {
    try {
      const { node } = findCommand(this.#tree, words);
      return node.id === undefined ? undefined : unsuitability(node.id, words);
    } catch (error) {
      // Do not refuse an unknown command here. Running the line reports the error.
      if (error instanceof UnknownCommandError) return undefined;
      throw error;
    }
  }
}

function wordsOrError(text: string): string[] | LineError {
  try {
    return commandWordsOf(text);
  } catch (error) {
    if (error instanceof LineError) return error;
    throw error;
  }
}

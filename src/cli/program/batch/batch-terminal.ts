/** Handles the output of the commands that `batch` runs. */

import { AsyncLocalStorage } from 'node:async_hooks';
import { isUtf8 } from 'node:buffer';
import type { Readable } from 'node:stream';
import { StringDecoder } from 'node:string_decoder';
import { badArguments, CommandFailure, ExitCode } from '../../exit.js';
import type { Output } from '../../output/output.js';
import { promptInterruption } from '../../terminal/interruption.js';
import type { Terminal, WrappingTerminal } from '../../terminal/terminal.js';

/** Maximum number of bytes of a command's output that are kept in memory. */
const MAX_CAPTURED_BYTES = 256 * 1024 * 1024;
/** Number of bytes of captured output that {@link resultLine} encodes at once. */
const PART_BYTES = 1024 * 1024;

/**
 * How the commands of a batch reach the user:
 * - `direct`: they run one at a time, and print as they go.
 * - `captured`: their output is collected and printed when they have ended, because several run at
 *   once (`--jobs`), or because the output becomes a field of a JSON object (`--results`).
 * - `prompt`: like `direct`, and they may also ask the user a question.
 */
export type BatchMode = 'direct' | 'captured' | 'prompt';

/** What one command has printed, held in memory until it is that command's turn to be shown. */
export class CapturedOutput {
  readonly stdout: Buffer[] = [];
  readonly stderr: Buffer[] = [];
  #bytes = 0;

  /** @throws CommandFailure if the command prints too much */
  keep(stream: 'stdout' | 'stderr', content: string | Uint8Array): void {
    const bytes = Buffer.from(content as string);
    this.#bytes += bytes.length;
    if (this.#bytes > MAX_CAPTURED_BYTES) {
      // Discard the output, so that the message of the error below fits within the limit.
      this.stdout.length = 0;
      this.stderr.length = 0;
      this.#bytes = 0;
      const message = `the output is larger than ${MAX_CAPTURED_BYTES} bytes; run this command alone`;
      throw new CommandFailure(ExitCode.Io, message);
    }
    this[stream].push(bytes);
  }
}

/**
 * The terminal for the commands of a batch. A command that runs within {@link capturing} writes to
 * its own {@link CapturedOutput}, even if several run at the same time. Any other command writes to
 * the terminal of `batch` itself.
 */
export class BatchTerminal implements WrappingTerminal {
  readonly environment: Terminal['environment'];
  readonly errorIsTerminal: boolean;
  readonly outIsTerminal: boolean;
  readonly keyboard: Readable | undefined;
  readonly #terminal: Terminal;
  readonly #output = new AsyncLocalStorage<CapturedOutput>();

  constructor(terminal: Terminal, mode: BatchMode) {
    this.keyboard = mode === 'prompt' ? terminal.stdin : undefined;
    this.#terminal = terminal;
    // Copy the variables, because reading `process.env` is slow.
    this.environment = { ...terminal.environment };
    this.errorIsTerminal = terminal.errorIsTerminal && mode !== 'captured';
    this.outIsTerminal = terminal.outIsTerminal === true && mode !== 'captured';
  }

  /** Runs a command and collects its output in `output`. */
  capturing<Result>(output: CapturedOutput, run: () => Promise<Result>): Promise<Result> {
    return this.#output.run(output, run);
  }

  get interruption(): AbortSignal | undefined {
    return promptInterruption();
  }

  /** Only at the prompt can a command ask a question, which it does through `keyboard`. */
  get inIsTerminal(): boolean {
    return this.keyboard !== undefined;
  }

  get isQuiet(): boolean {
    return this.#terminal.isQuiet === true;
  }

  get columns(): number | undefined {
    return this.outIsTerminal ? this.#terminal.columns : undefined;
  }

  get stdin(): Readable {
    throw badArguments(
      'this command reads from standard input, which the commands of a batch do not have',
      { hint: 'give the input as an argument, or run the command alone' },
    );
  }

  /** An arrow function, so that it also works for callers that take it out of the object. */
  readonly out = (content: string | Uint8Array): void => {
    if (this.interruption?.aborted) return;
    const output = this.#output.getStore();
    if (output === undefined) this.#terminal.out(content);
    else output.keep('stdout', content);
  };

  error(content: string | Uint8Array): void {
    // Ctrl-C at the prompt closes the command's connections. The errors that this causes would only
    // confuse the user.
    if (this.interruption?.aborted) return;
    const output = this.#output.getStore();
    if (output === undefined) this.#terminal.error(content);
    else output.keep('stderr', content);
  }

  readonly outDrained = async (): Promise<void> => {
    this.interruption?.throwIfAborted();
    if (this.#output.getStore() === undefined) await this.#terminal.outDrained?.();
  };
}

/**
 * Yields the line that `batch --results` prints for a command: a JSON object with the fields of
 * `outcome`, and with `stdout` and `stderr`. Binary output is encoded in base64. The line comes in
 * parts, because with JSON's escapes it may exceed the maximum length of a string.
 */
export function* resultLine(outcome: object, output: CapturedOutput): Output {
  yield JSON.stringify(outcome).slice(0, -1);
  for (const name of ['stdout', 'stderr'] as const) {
    const bytes = Buffer.concat(output[name]);
    const isText = isUtf8(bytes);
    const decoder = new StringDecoder(isText ? 'utf8' : 'base64');
    yield `,"${name}":"`;
    for (let at = 0; at < bytes.length; at += PART_BYTES) {
      yield JSON.stringify(decoder.write(bytes.subarray(at, at + PART_BYTES))).slice(1, -1);
    }
    yield `${decoder.end()}"${isText ? '' : `,"${name}Encoding":"base64"`}`;
  }
  yield '}\n';
}

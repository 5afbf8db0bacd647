import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { CommandFailure, ExitCode } from '../exit.js';
import { LineReader } from '../terminal/line-reader.js';
import type { Terminal } from '../terminal/terminal.js';

/** The decoder's stderr is collected until it has this many characters; the rest is dropped. */
const MAX_STDERR = 1 << 16;

/**
 * The answer of a decoder. It need not be UTF-8: other bytes are escaped in the strings, and
 * `argumentBytes` in `base/argument-bytes.ts` turns them back for the output.
 */
export interface DecoderAnswer {
  readonly status: string;
  readonly data: string;
}

/**
 * Runs the user's program for `dump-logs --stream-decoder`. As with etcd-dump-logs, the program
 * reads each entry as a line of hexadecimal digits, and answers with a line `status|data`.
 *
 * It is started with `spawn` and not through `execa`, because it is no short-lived program: it runs
 * for the whole dump, and each line must be answered before the next one is sent.
 */
export class StreamDecoder {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #answers: LineReader;
  readonly #exited: Promise<string | undefined>;
  #stderr = '';

  /** @param command the program and its arguments, separated by single spaces */
  constructor(command: string, terminal: Terminal) {
    const [program = '', ...rest] = command.split(' ');
    this.#child = spawn(program, rest, { env: { ...terminal.environment } });
    this.#exited = new Promise((resolve) => {
      this.#child.once('error', (error) => resolve(error.message));
      this.#child.once('close', (code, signal) => {
        if (signal !== null) resolve(`signal: ${signal}`);
        else resolve(code === 0 ? undefined : `exit status ${code}`);
      });
    });
    this.#child.stdin.on('error', () => this.#child.stdin.destroy());
    this.#child.stderr.on('data', (chunk: Buffer) => {
      if (this.#stderr.length < MAX_STDERR) this.#stderr += chunk.toString();
    });
    this.#answers = new LineReader(this.#child.stdout);
  }

  /** Decodes an entry. Returns undefined if the decoder ended instead of answering. */
  async decode(data: Buffer): Promise<DecoderAnswer | undefined> {
    const { stdin } = this.#child;
    // A failed write needs no handling: a decoder that has ended gives no answer either.
    const written = new Promise<void>((resolve) => {
      stdin.write(`${data.toString('hex')}\n`, () => resolve());
    });
    await Promise.race([written, this.#exited]);
    const answer = await this.#answers.readLine();
    return answer === undefined ? undefined : parseAnswer(answer);
  }

  /**
   * Ends the decoder and, if it succeeded, prints its stderr output.
   * @throws CommandFailure if the decoder failed
   */
  async end(terminal: Terminal): Promise<void> {
    this.#child.stdin.end();
    const problem = await this.#exited;
    if (problem !== undefined) throw new CommandFailure(ExitCode.Error, `decoder: ${problem}`);
    if (this.#stderr !== '') terminal.error(`decoder stderr: ${this.#stderr}`);
  }

  /** Stops the decoder at once if it is still running. */
  kill(): void {
    this.#child.kill();
  }
}

function parseAnswer(line: string): DecoderAnswer {
  const [first = '', second, ...more] = line.split('|');
  if (second === undefined) {
    return { status: 'decoder output format is not right, print output anyway', data: line };
  }
  if (more.length === 0) return { status: first, data: second };
  const warning = '(*WARNING: data might contain deliminator used by etcd-dump-logs)';
  return { status: `${first}${warning}`, data: [second, ...more].join('') };
}

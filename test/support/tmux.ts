import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import { PATIENCE_MILLIS } from './patience.js';
import { until } from './until.js';

const run = promisify(execFile);

/**
 * Whether the tests that need tmux can run. Always true in CI, so that these tests fail there if
 * tmux is missing.
 */
export const hasTmux: boolean = spawnSync('tmux', ['-V']).status === 0 || process.env.CI === 'true';

export interface TmuxOptions {
  readonly directory: string;
  readonly columns?: number;
  readonly rows?: number;
  readonly environment?: Readonly<Record<string, string>>;
}

/** A terminal that runs a shell script on its own tmux server. */
export class Tmux {
  readonly #socket: string;
  /** What the terminal showed last. */
  #screen = '';

  private constructor(socket: string) {
    this.#socket = socket;
  }

  /** @param script runs in `sh`; the terminal stays open after the script has ended */
  static async start(script: string, options: TmuxOptions): Promise<Tmux> {
    const { directory, columns = 80, rows = 24, environment = {} } = options;
    const tmux = new Tmux(`${directory}/tmux`);
    const size = ['-x', String(columns), '-y', String(rows)];
    const variables = Object.entries(environment).flatMap(([name, value]) => [
      '-e',
      `${name}=${value}`,
    ]);
    const command = `${script}\necho "the script has ended"; exec cat`;
    await tmux.#call('new-session', '-d', '-c', directory, ...size, ...variables, command);
    return tmux;
  }

  async #call(...argv: string[]): Promise<string> {
    // -u makes the terminal use UTF-8, regardless of the locale of this process.
    const { stdout } = await run('tmux', ['-u', '-S', this.#socket, '-f', '/dev/null', ...argv], {
      env: { PATH: process.env.PATH ?? '', LANG: 'C.UTF-8' },
    });
    return stdout;
  }

  /** Presses keys, given by their tmux names: `Enter`, `BSpace`, `C-c`, or characters. */
  async press(...keys: string[]): Promise<void> {
    await this.#call('send-keys', ...keys);
  }

  async resize(columns: number, rows: number): Promise<void> {
    await this.#call('resize-window', '-x', String(columns), '-y', String(rows));
  }

  /** Returns the lines on the screen. */
  async lines(): Promise<string[]> {
    this.#screen = await this.#call('capture-pane', '-p');
    return this.#screen.split('\n').slice(0, -1);
  }

  /** Waits until the screen matches, and returns its lines. */
  async until(pattern: RegExp): Promise<string[]> {
    let lines: string[] = [];
    const matches = async (): Promise<boolean> => {
      lines = await this.lines();
      return pattern.test(this.#screen);
    };
    await until(`the terminal shows ${pattern}`, matches, PATIENCE_MILLIS).catch((error: Error) => {
      throw new Error(`${error.message}. It shows:\n${this.#screen}`);
    });
    return lines;
  }

  /** Returns the value of a tmux format, such as `#{alternate_on}`. */
  async ask(format: string): Promise<string> {
    return (await this.#call('display-message', '-p', format)).trim();
  }

  async stop(): Promise<void> {
    await this.#call('kill-server');
  }
}

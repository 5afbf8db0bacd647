import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { until } from './until.js';

const TAB = '\t';
const START_OF_LINE = '\x01';
const DELETE_TO_END = '\x0b';

/** How each shell starts without the user's files, and what it needs for completion. */
const SHELLS = {
  bash: { command: 'bash --norc --noprofile -i', setUp: 'PS1="> "' },
  zsh: {
    command: 'zsh -f -i',
    // A completed key can contain newlines, and Ctrl-A must go to the start of the first line.
    setUp:
      'PS1="> "; autoload -Uz compinit; compinit -u -D; start() CURSOR=0; zle -N start; bindkey ^A start',
  },
};

export type ShellName = keyof typeof SHELLS;

/** A shell on a terminal of its own, into which a test types. */
export class InteractiveShell {
  readonly #child: ChildProcess;
  #output = '';
  #lines = 0;

  private constructor(child: ChildProcess) {
    this.#child = child;
    child.stdout?.setEncoding('latin1').on('data', (text: string) => {
      this.#output += text;
    });
  }

  static async start(
    name: ShellName,
    directory: string,
    environment: Readonly<Record<string, string>>,
  ): Promise<InteractiveShell> {
    const { command, setUp } = SHELLS[name];
    const child = spawn('script', ['-qec', command, '/dev/null'], {
      cwd: directory,
      env: { TERM: 'dumb', HOME: directory, HISTFILE: '', ...environment },
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const shell = new InteractiveShell(child);
    await shell.run(setUp);
    // Prints the bytes of the last argument in hexadecimal.
    await shell.run(
      `show() { echo "[$(printf %s "\${@: -1}" | od -An -v -tx1 | tr -d ' \\n')]"; }`,
    );
    return shell;
  }

  /** Runs a command line and returns the terminal output up to the end of the command. */
  async run(line: string): Promise<string> {
    const end = `line ${++this.#lines} ended`;
    const before = this.#output.length;
    // The terminal also echoes the typed command. The quotes in the command keep the echo from
    // matching `end`, so only the command's output matches.
    this.#child.stdin?.write(`${line}\necho line ${this.#lines} 'en'ded\n`);
    await until(`the shell has run ${line}`, () => this.#output.includes(end, before));
    return this.#output.slice(before);
  }

  /**
   * Types a line, presses Tab at its end, and returns the last argument that the shell would pass
   * to the program.
   */
  async completed(line: string): Promise<Buffer> {
    const shown = await this.run(`${line}${TAB}${START_OF_LINE}show `);
    return Buffer.from(/\[([0-9a-f]*)\]/.exec(shown)?.[1] ?? '', 'hex');
  }

  /**
   * Types a line, presses Tab at its end, and then deletes the line. Returns what the terminal
   * shows.
   */
  pressTab(line: string): Promise<string> {
    return this.run(`${line}${TAB}${START_OF_LINE}${DELETE_TO_END}`);
  }

  async stop(): Promise<void> {
    const ended = once(this.#child, 'exit');
    // Ctrl-C discards an unfinished line. The shell may drop the character after Ctrl-C, so a
    // newline comes before `exit`.
    this.#child.stdin?.end('\x03\nexit\n');
    await ended;
  }
}

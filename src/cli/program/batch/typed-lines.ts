import { type CompleterResult, createInterface } from 'node:readline';
import { UnknownCommandError } from '../../args/command-tree.js';
import { ParseError } from '../../args/flag-set.js';
import type { BatchContext, Invocation } from '../../bases/base-command.js';
import { PROGRAMS } from '../../catalog/programs.js';
import { continueBashLine, splitBashLine } from '../completion/bash-words.js';
import { complete } from '../completion/complete.js';

/**
 * Reads the lines of the interactive prompt of `batch`, with line editing and completion. Each read
 * opens and closes its own readline interface. So the terminal is in its usual mode while a command
 * runs, and the command can ask a question or start an editor.
 */
export class TypedLines {
  readonly #invocation: Invocation;
  readonly #batch: BatchContext['input'];
  /** Lines that were pasted together with an earlier one. */
  #waiting: string[] = [];
  /** Pasted text after the last line break. The next prompt begins with it. */
  #begun = '';
  #hasEnded = false;

  constructor(invocation: Invocation, batch: BatchContext['input']) {
    this.#invocation = invocation;
    this.#batch = batch;
  }

  /** Returns the next line, or undefined after Ctrl-D. */
  async next(prompt: string, history: readonly string[]): Promise<string | undefined> {
    if (this.#waiting.length === 0 && !this.#hasEnded) await this.#read(prompt, history);
    return this.#waiting.shift();
  }

  /** Forgets the pasted lines that have not been returned, and returns their number. */
  dropWaiting(): number {
    const count = this.#waiting.filter((line) => line.trim() !== '').length;
    [this.#waiting, this.#begun] = [[], ''];
    return count;
  }

  #read(prompt: string, history: readonly string[]): Promise<void> {
    const reader = createInterface({
      input: this.#invocation.terminal.stdin,
      output: process.stdout,
      terminal: true,
      prompt,
      history: [...history],
      historySize: history.length + 1,
      completer: (line: string, done: (error: Error | null, result?: CompleterResult) => void) => {
        this.#completions(line).then((result) => done(null, result), done);
      },
    });
    reader.on('line', (line) => {
      // All lines of a paste arrive in one turn of the event loop, so close the reader only after
      // that turn.
      if (this.#waiting.push(line) === 1) setImmediate(() => reader.close());
    });
    // Ctrl-C clears the line: Ctrl-E moves to its end, and Ctrl-U erases what is before that.
    reader.on('SIGINT', () => {
      reader.write(null, { ctrl: true, name: 'e' });
      reader.write(null, { ctrl: true, name: 'u' });
    });
    reader.on('SIGCONT', () => reader.prompt(true));
    reader.prompt();
    reader.write(this.#begun);
    return new Promise((resolve) => {
      reader.once('close', () => {
        this.#begun = reader.line;
        this.#hasEnded = this.#waiting.length === 0;
        if (this.#hasEnded || this.#begun !== '') this.#invocation.terminal.out('\n');
        resolve();
      });
    });
  }

  /** Answers the Tab key with the same completions that a shell gets. */
  async #completions(line: string): Promise<CompleterResult> {
    const { program, commands, terminal } = this.#invocation;
    const typed = splitBashLine(line).words;
    const before = typed.slice(typed.length > 1 && typed[0] === program ? 1 : 0, -1);
    // Keys are completed from the cluster of `batch`, unless the line names a cluster of its own.
    const hasCluster = before.some((word) => /^--(context|endpoints)(=|$)/.test(word));
    const { flags, given } = this.#batch;
    const { globalFlags } = PROGRAMS[program];
    const shared = [...(hasCluster ? [] : given)]
      .filter((name) => name in globalFlags && globalFlags[name]?.kind !== 'duration')
      .map((name) => `--${name}=${flags[name]}`);
    const word = /\S*$/.exec(line)?.[0] ?? '';
    try {
      const { lead, candidates } = await complete({
        program,
        commands,
        words: [...shared, ...before],
        current: typed.at(-1) ?? '',
        environment: terminal.environment,
      });
      const hits = candidates.flatMap(({ text }) => {
        const isWhole = candidates.length === 1 && !text.endsWith('/');
        const rest = continueBashLine(line, '', lead + text, isWhole);
        return rest === undefined ? [] : `${word}${rest}${isWhole ? ' ' : ''}`;
      });
      return [hits, word];
    } catch (error) {
      if (error instanceof UnknownCommandError || error instanceof ParseError) return [[], word];
      throw error;
    }
  }
}

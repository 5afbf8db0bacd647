import type { Readable } from 'node:stream';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { WIPE_LINE } from './status-line.js';
import type { Terminal, WrappingTerminal } from './terminal.js';

const TICK_MILLIS = 1_000;
/** Number of ticks without output after which the notice appears. */
const SILENT_TICKS = 2;
const NEWLINE = 0x0a;

/**
 * Wraps a command's terminal, and shows "working, 12 s" on stderr while the command prints nothing,
 * so that the user knows that it has not hung. The notice is erased before any other output.
 *
 * It is not shown on an unfinished line, such as a progress bar or a question. It also ends for
 * good once the command writes to a pipe, because the reader of the pipe, such as `less`, may use
 * the screen.
 */
export class SilenceNotice implements WrappingTerminal {
  readonly environment: Terminal['environment'];
  readonly #terminal: Terminal;
  readonly #isWanted: () => boolean;
  readonly #timer: Timer;
  #ticks = 0;
  #silentTicks = 0;
  #isAtLineStart = true;
  #isShown = false;
  /** The stream from which the command reads the user's answers, once it has asked for one. */
  #input: Readable | undefined;

  /**
   * @param isWanted whether this command should get the notice. It is called only after the command
   *   has been silent for a while, because it may be slow.
   */
  constructor(terminal: Terminal, clock: Pick<Clock, 'setPeriodic'>, isWanted: () => boolean) {
    this.environment = terminal.environment;
    this.#terminal = terminal;
    this.#isWanted = isWanted;
    this.#timer = clock.setPeriodic(TICK_MILLIS, () => this.#tick());
  }

  get stdin(): Readable {
    this.#input = this.#terminal.stdin;
    return this.#input;
  }

  get keyboard(): Readable | undefined {
    this.#input ??= this.#terminal.keyboard;
    return this.#terminal.keyboard;
  }

  get interruption(): AbortSignal | undefined {
    return this.#terminal.interruption;
  }

  get errorIsTerminal(): boolean {
    return this.#terminal.errorIsTerminal;
  }

  get outIsTerminal(): boolean {
    return this.#terminal.outIsTerminal === true;
  }

  get inIsTerminal(): boolean {
    return this.#terminal.inIsTerminal === true;
  }

  get isQuiet(): boolean {
    return this.#terminal.isQuiet === true;
  }

  get columns(): number | undefined {
    return this.#terminal.columns;
  }

  readonly out = (content: string | Uint8Array): void => {
    if (this.#terminal.outIsTerminal) this.#beforeWrite(content);
    else this.end();
    this.#terminal.out(content);
  };

  readonly error = (content: string | Uint8Array): void => {
    this.#beforeWrite(content);
    this.#terminal.error(content);
  };

  readonly outDrained = async (): Promise<void> => this.#terminal.outDrained?.();

  /** Erases the notice, and shows no further one. */
  end(): void {
    this.#timer.cancel();
    this.#wipe();
  }

  #wipe(): void {
    if (this.#isShown) this.#terminal.error(WIPE_LINE);
    this.#isShown = false;
  }

  /** Erases the notice, and records that the command has printed something. */
  #beforeWrite(content: string | Uint8Array): void {
    if (content.length === 0) return;
    this.#wipe();
    this.#silentTicks = 0;
    const last = content.at(-1);
    this.#isAtLineStart = last === '\n' || last === NEWLINE || content === WIPE_LINE;
  }

  #tick(): void {
    this.#ticks++;
    if (++this.#silentTicks < SILENT_TICKS || !this.#isAtLineStart) return;
    const mayShow = this.#isShown || (this.#terminal.errorIsTerminal && this.#isWanted());
    if (!mayShow) this.end();
    else if (this.#awaitsTyping()) this.#wipe();
    else {
      this.#terminal.error(`${WIPE_LINE}working, ${this.#ticks} s`);
      this.#isShown = true;
    }
  }

  /** Whether the command is reading from the keyboard, so that it waits for the user. */
  #awaitsTyping(): boolean {
    const input = this.#input;
    if (input === undefined || input.listenerCount('readable') === 0) return false;
    return 'isTTY' in input && input.isTTY === true;
  }
}

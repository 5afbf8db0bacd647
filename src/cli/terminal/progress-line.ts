import { humanizeBytes } from '../../base/go-format.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { WIPE_LINE } from './status-line.js';
import type { Terminal } from './terminal.js';

/**
 * Milliseconds between updates of the bar on a terminal, and between progress lines if stderr is
 * not a terminal.
 */
const BAR_MILLIS = 100;
const LINE_MILLIS = 10_000;
const BAR_CHARACTERS = 30;

/**
 * Shows the progress of long work on stderr: a bar on a terminal, otherwise a line every ten
 * seconds. Nothing is shown if the work finishes quickly.
 */
export class ProgressLine {
  readonly #terminal: Terminal;
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  readonly #label: string;
  readonly #started: number;
  #lastShown: number;
  #isShown = false;

  constructor(terminal: Terminal, clock: Pick<Clock, 'monotonicMillis'>, label: string) {
    this.#terminal = terminal;
    this.#clock = clock;
    this.#label = label;
    this.#started = clock.monotonicMillis();
    this.#lastShown = this.#started;
  }

  /**
   * @param done number of bytes processed
   * @param total total number of bytes
   * @param facts text to show after the label instead of the percentage and the bytes per second
   */
  update(done: number, total: number, facts?: string): void {
    if (this.#terminal.isQuiet) return;
    const now = this.#clock.monotonicMillis();
    const { errorIsTerminal } = this.#terminal;
    if (now - this.#lastShown < (errorIsTerminal ? BAR_MILLIS : LINE_MILLIS)) return;
    this.#lastShown = now;
    const fraction = total > 0 ? Math.min(1, done / total) : 0;
    const perSecond = (done * 1000) / Math.max(1, now - this.#started);
    const shown =
      facts ??
      `${Math.floor(fraction * 100)}% of ${humanizeBytes(total)}, ${humanizeBytes(perSecond)}/s`;
    if (!errorIsTerminal) {
      this.#terminal.error(`${this.#label}: ${shown}\n`);
      return;
    }
    const full = Math.round(fraction * BAR_CHARACTERS);
    const bar = '█'.repeat(full) + '░'.repeat(BAR_CHARACTERS - full);
    this.#terminal.error(`${WIPE_LINE}${this.#label} ${bar} ${shown}`);
    this.#isShown = true;
  }

  /** Erases the bar. */
  end(): void {
    if (this.#isShown) this.#terminal.error(WIPE_LINE);
    this.#isShown = false;
  }
}

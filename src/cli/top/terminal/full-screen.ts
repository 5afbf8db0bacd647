import { emitKeypressEvents, type Interface, type Key } from 'node:readline';
import type { ReadStream, WriteStream } from 'node:tty';
import { suspendProcessGroup } from '../../../base/platform/process/signals.js';
import type { Line, Size } from '../view/line.js';
import { ansiLine } from './ansi.js';

/** Selects and clears the alternate screen, hides the cursor and turns off line wrapping. */
const ENTER = '\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[2J';
/** Undoes {@link ENTER}. */
const LEAVE = '\x1b[m\x1b[?7h\x1b[?25h\x1b[?1049l';
const CLEAR = '\x1b[2J';
/** Exit code that a shell reports for a process ended by SIGHUP: 128 + 1. */
const EXIT_BY_HANG_UP = 129;
/**
 * How long to wait after an Esc byte for the rest of an escape sequence. If nothing follows, the
 * Esc key was pressed.
 */
const ESCAPE_MILLIS = 100;
const ERASE_LINE = '\x1b[K';

export interface FullScreenOptions {
  readonly input: ReadStream;
  readonly output: WriteStream;
  readonly hasColour: boolean;
  /**
   * Called for each key press with a character, or with a name such as `up`, `return` or `ctrl-c`.
   */
  readonly onKey: (key: string) => void;
  readonly onResize: () => void;
}

/** Takes over the whole terminal, and restores it afterwards, even if the process crashes. */
export class FullScreen {
  readonly #options: FullScreenOptions;
  /** The lines on the screen. */
  #shown: string[] = [];
  #isTaken = false;
  readonly #onKeypress = (character: string | undefined, key: Key): void => {
    this.#options.onKey(keyName(character, key));
  };
  readonly #onResize = (): void => this.#redrawAll();
  readonly #onExit = (): void => this.#release();
  /** Ends the process in a way that lets the `exit` listeners clean up. */
  readonly #onHangUp = (): void => process.exit(EXIT_BY_HANG_UP);
  /**
   * Takes over the terminal again when the suspended process resumes, because the shell has changed
   * the terminal's settings in the meantime.
   */
  readonly #onContinue = (): void => this.#take();

  constructor(options: FullScreenOptions) {
    this.#options = options;
    // `emitKeypressEvents` expects a readline interface, but reads only this option from it.
    const timing = { escapeCodeTimeout: ESCAPE_MILLIS } as unknown as Interface;
    emitKeypressEvents(options.input, timing);
  }

  get size(): Size {
    const { columns, rows } = this.#options.output;
    // A terminal without a size, such as a serial line, reports 0.
    return { columns: columns || 80, rows: rows || 24 };
  }

  enter(): void {
    const { input, output } = this.#options;
    process.on('exit', this.#onExit);
    process.on('SIGCONT', this.#onContinue);
    process.on('SIGHUP', this.#onHangUp);
    input.on('keypress', this.#onKeypress).resume();
    output.on('resize', this.#onResize);
    this.#take();
  }

  leave(): void {
    const { input, output } = this.#options;
    this.#release();
    output.off('resize', this.#onResize);
    input.off('keypress', this.#onKeypress).pause();
    process.off('SIGHUP', this.#onHangUp);
    process.off('SIGCONT', this.#onContinue);
    process.off('exit', this.#onExit);
  }

  /**
   * Stops the process group, as Ctrl-Z does for other programs, until the shell resumes it. If
   * there is no shell that could resume it, the system ignores the signal.
   */
  suspend(): void {
    this.#release();
    suspendProcessGroup();
    if (!this.#isTaken) this.#take();
  }

  /** Draws the lines that have changed. */
  draw(lines: readonly Line[]): void {
    const { output, hasColour } = this.#options;
    // On a slow connection, skip drawing until the previous frame has been sent.
    if (!this.#isTaken || output.writableNeedDrain) return;
    const { columns, rows } = this.size;
    let changes = '';
    for (let row = 0; row < rows; row++) {
      const text = ansiLine(lines[row] ?? '', columns, hasColour);
      if (text === (this.#shown[row] ?? '')) continue;
      this.#shown[row] = text;
      // Erase before writing. After a full-width line the cursor is still on the last character, so
      // erasing afterwards would remove that character.
      changes += `\x1b[${row + 1};1H${ERASE_LINE}${text}`;
    }
    if (changes !== '') output.write(changes);
  }

  #redrawAll(): void {
    this.#shown = [];
    this.#options.output.write(CLEAR);
    this.#options.onResize();
  }

  #take(): void {
    this.#isTaken = true;
    this.#options.input.setRawMode(true);
    this.#options.output.write(ENTER);
    this.#redrawAll();
  }

  #release(): void {
    if (!this.#isTaken) return;
    this.#isTaken = false;
    this.#options.output.write(LEAVE);
    this.#options.input.setRawMode(false);
  }
}

function keyName(character: string | undefined, { name, ctrl, meta, sequence }: Key): string {
  if (ctrl === true) return `ctrl-${name}`;
  // Node sets `meta` for the Esc key too, because escape sequences begin with the same byte.
  if (name === 'escape') return name;
  // Return the character as it was typed, because `name` is always in lower case.
  if (character !== undefined && /^[^\p{C}]+$/u.test(character)) return character;
  return meta === true || name === undefined ? (sequence ?? '') : name;
}

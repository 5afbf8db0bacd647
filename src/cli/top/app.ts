import type { ReadStream, WriteStream } from 'node:tty';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { Navigation, Page } from './page.js';
import { FullScreen } from './terminal/full-screen.js';
import type { Size } from './view/line.js';

/** Changes that occur within this interval are drawn in one update. */
const DRAW_MILLIS = 30;

export interface AppOptions {
  readonly input: ReadStream;
  readonly output: WriteStream;
  readonly hasColour: boolean;
  /** Time between two refreshes of the page. */
  readonly intervalMillis: number;
  readonly clock: Clock;
}

/**
 * The event loop of `top`'s full-screen view. It keeps a stack of pages and shows the topmost one,
 * passes key presses to that page, and makes it refresh its data at each interval.
 */
export class App implements Navigation {
  readonly #options: AppOptions;
  readonly #screen: FullScreen;
  readonly #pages: Page[] = [];
  #drawing: Timer | undefined;
  #quit: () => void = () => {};

  constructor(options: AppOptions) {
    this.#options = options;
    const { input, output, hasColour } = options;
    this.#screen = new FullScreen({
      input,
      output,
      hasColour,
      onKey: (key) => this.#press(key),
      onResize: () => this.redraw(),
    });
  }

  /**
   * Pushes the pages onto the stack, so that the last page is shown, and runs until the user quits.
   *
   * @throws the reason of `signal` when it is aborted
   */
  async run(pages: readonly Page[], signal: AbortSignal): Promise<void> {
    const { clock, intervalMillis } = this.#options;
    this.#screen.enter();
    const ticker = clock.setPeriodic(intervalMillis, () => {
      this.#pages.at(-1)?.refresh();
      this.redraw();
    });
    try {
      await new Promise<void>((resolve, reject) => {
        this.#quit = resolve;
        signal.addEventListener('abort', () => reject(signal.reason), { once: true });
        for (const page of pages) this.open(page);
      });
    } finally {
      ticker.cancel();
      this.#drawing?.cancel();
      this.#screen.leave();
      for (const page of this.#pages) page.close();
    }
  }

  open(page: Page): void {
    this.#pages.at(-1)?.pause?.();
    this.#pages.push(page);
    page.refresh();
    this.redraw();
  }

  #back(): void {
    if (this.#pages.length < 2) return;
    this.#pages.pop()?.close();
    this.#pages.at(-1)?.refresh();
    this.redraw();
  }

  redraw(): void {
    this.#drawing ??= this.#options.clock.setTimer(DRAW_MILLIS, () => {
      this.#drawing = undefined;
      this.#draw();
    });
  }

  /** The area available to the page: the screen without its last line, which is the footer. */
  #pageSize(): Size {
    const { columns, rows } = this.#screen.size;
    return { columns, rows: rows - 1 };
  }

  #draw(): void {
    const page = this.#pages.at(-1);
    if (page === undefined) return;
    const size = this.#pageSize();
    const lines = page.lines(size).slice(0, size.rows);
    const space = Array.from({ length: size.rows - lines.length }, () => '');
    const back = this.#pages.length > 1 ? ['Backspace back'] : [];
    const help = [page.help, ...back, 'q quit'].filter((text) => text !== '').join('  ');
    this.#screen.draw([...lines, ...space, [{ text: help, style: 'dim' }]]);
  }

  #press(key: string): void {
    if (key === 'ctrl-c') this.#quit();
    else if (key === 'ctrl-z') this.#screen.suspend();
    else if (this.#pages.at(-1)?.press(key, this.#pageSize()) !== true) {
      if (key === 'q') this.#quit();
      if (key === 'backspace' || key === 'left' || key === 'escape') this.#back();
    }
    this.redraw();
  }
}

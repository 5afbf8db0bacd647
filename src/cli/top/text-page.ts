import { targetOf } from './list-cursor.js';
import type { Navigation, Page } from './page.js';
import { TaskRunner } from './task-runner.js';
import { type Line, type Size, wrapped } from './view/line.js';

/** Maximum number of lines that are kept of a growing text. */
const MAX_LINES = 10_000;
const TAB_COLUMNS = 8;
/** Number of lines above the text: the title and the line below it. */
const HEADING_ROWS = 2;

export interface TextPageOptions {
  readonly navigation: Navigation;
  readonly title: string;
  readonly help: string;
  /**
   * Returns what to show while there is no text yet. If it returns undefined, `reading...` is
   * shown.
   */
  readonly progress: () => string | undefined;
  /** Whether the end of the text stays on the screen until the user scrolls up. Default: false. */
  readonly staysAtEnd?: boolean | undefined;
  /** Loads the text, or its new lines, and passes them to the page's `show` or `append`. */
  readonly load: (page: TextPage) => Promise<void>;
  /**
   * When `load` is called again: at each refresh of the screen, or whenever the user has scrolled
   * to the end of the text. By default it is called again only after a failure.
   */
  readonly reload?: 'regularly' | 'at-end' | undefined;
  /** Handles the keys that do not scroll. Returns false for a key that it does not use. */
  readonly onKey?: ((key: string) => boolean) | undefined;
  readonly onClose?: (() => void) | undefined;
}

/**
 * A page of `top` with a text that the user can scroll: a value, a history, a list of changes or
 * clients. The creator of the page supplies the function that loads the text.
 */
export class TextPage implements Page {
  readonly help: string;
  readonly #options: TextPageOptions;
  readonly #loader: TaskRunner;
  #text: readonly string[] = [];
  /** The text wrapped to fit the screen, and the width at which it was wrapped. */
  #wrapped: { readonly columns: number; readonly lines: readonly string[] } | undefined;
  #top = 0;
  #isAtEnd = true;
  #isComplete = false;

  constructor(options: TextPageOptions) {
    this.help = options.help;
    this.#options = options;
    this.#loader = new TaskRunner(() => options.navigation.redraw());
    this.#load();
  }

  /** Replaces the text. */
  show(text: readonly string[]): void {
    this.#text = text;
    this.#wrapped = undefined;
  }

  /** Adds lines at the end. With `staysAtEnd`, the oldest lines of a long text are dropped. */
  append(lines: readonly string[]): void {
    const text = [...this.#text, ...lines];
    this.show(this.#options.staysAtEnd === true ? text.slice(-MAX_LINES) : text);
    this.#options.navigation.redraw();
  }

  /** Marks the text as complete. */
  complete(): void {
    this.#isComplete = true;
  }

  lines(size: Size): readonly Line[] {
    const rows = size.rows - HEADING_ROWS;
    const all = this.#linesFor(size);
    const last = Math.max(0, all.length - rows);
    this.#top =
      this.#options.staysAtEnd === true && this.#isAtEnd ? last : Math.min(this.#top, last);
    const needsMore = this.#options.reload === 'at-end' && this.#top === last;
    if (needsMore && this.#loader.failure === undefined) this.#load();
    const shown = all.slice(this.#top, this.#top + rows);
    return [
      [{ text: this.#options.title, style: 'title' }],
      this.#state(all.length, rows),
      ...shown,
    ];
  }

  #state(length: number, rows: number): Line {
    const { failure, isRunning } = this.#loader;
    if (failure !== undefined) return [{ text: failure, style: 'bad' }];
    if (length === 0) {
      const progress = this.#options.progress() ?? 'reading...';
      return [{ text: isRunning ? progress : '', style: 'dim' }];
    }
    const place = `line ${this.#top + 1} of ${length}${this.#isComplete ? '' : '+'}`;
    return [{ text: length <= rows ? '' : place, style: 'dim' }];
  }

  press(key: string, size: Size): boolean {
    const rows = size.rows - HEADING_ROWS;
    const { length } = this.#linesFor(size);
    const last = Math.max(0, length - rows);
    const target = targetOf(key, this.#top, last + 1, rows);
    if (target === undefined) return this.#options.onKey?.(key) ?? false;
    this.#top = Math.max(0, Math.min(target, last));
    this.#isAtEnd = this.#top === last;
    return true;
  }

  refresh(): void {
    if (this.#options.reload === 'regularly' || this.#loader.failure !== undefined) this.#load();
  }

  close(): void {
    this.#options.onClose?.();
  }

  #load(): void {
    if (!this.#isComplete) this.#loader.start(() => this.#options.load(this));
  }

  #linesFor({ columns }: Size): readonly string[] {
    if (this.#wrapped?.columns !== columns) {
      const lines = this.#text.flatMap((line) => wrapped(withoutTabs(line), columns));
      this.#wrapped = { columns, lines };
    }
    return this.#wrapped.lines;
  }
}

function withoutTabs(line: string): string {
  if (!line.includes('\t')) return line;
  let text = '';
  for (const part of line.split('\t')) {
    text += part;
    text += ' '.repeat(TAB_COLUMNS - (text.length % TAB_COLUMNS));
  }
  return text.trimEnd();
}

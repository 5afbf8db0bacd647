import type { Line, Size } from './view/line.js';

/** One of the pages between which the user moves. It has the whole terminal while it is shown. */
export interface Page {
  /** The footer, which lists the keyboard shortcuts. */
  readonly help: string;
  /** Draws the page. */
  lines(size: Size): readonly Line[];
  /** Handles a key, see FullScreen. Returns false if the page does not use the key. */
  press(key: string, size: Size): boolean;
  /** Called every few seconds to read what may have changed. */
  refresh(): void;
  /**
   * Called when another page covers this one. The next {@link refresh} comes when this page is
   * shown again.
   */
  pause?(): void;
  close(): void;
}

/** What pages call to change the screen. */
export interface Navigation {
  open(page: Page): void;
  back(): void;
  /** Draws the current page again. */
  redraw(): void;
}

/**
 * The contract between the full-screen view of `top` (`app.ts`) and its pages.
 */

import type { Line, Size } from './view/line.js';

/** A page that the user can navigate to. It fills the whole terminal while it is shown. */
export interface Page {
  /** The footer, which lists the keyboard shortcuts. */
  readonly help: string;
  /** Draws the page. */
  lines(size: Size): readonly Line[];
  /**
   * Handles a key press (see FullScreen for the key names). Returns false if the page does not use
   * the key.
   */
  press(key: string, size: Size): boolean;
  /** Called every few seconds to read what may have changed. */
  refresh(): void;
  /**
   * Called when another page covers this one. {@link refresh} is not called again until this page
   * is visible again.
   */
  pause?(): void;
  close(): void;
}

/** The methods that pages call to change the screen. */
export interface Navigation {
  open(page: Page): void;
  /** Draws the current page again. */
  redraw(): void;
}

import { navigate } from './route.js';

/*
 * Keeps the place of somebody who uses the page of `etcdkit ui` with the keyboard.
 */

/**
 * Many links and buttons vanish when they are used, and the focus would fall back to the page as a
 * whole. From this call on, it goes to the nearest part of the page that is left.
 */
export function keepFocus(): void {
  /** The focused element and its ancestors, which it no longer knows once it is removed. */
  let path: HTMLElement[] = [];
  addEventListener('focusin', (event) => {
    path = event.composedPath().filter((each) => each instanceof HTMLElement);
  });
  // A click beside the focused element gives the focus up on purpose.
  addEventListener('pointerdown', () => {
    path = [];
  });
  new MutationObserver(() => {
    const left = path.find(({ isConnected }) => isConnected);
    if (left === undefined || left === path[0] || document.activeElement !== document.body) return;
    if (left.tabIndex < 0) left.tabIndex = -1;
    left.focus({ preventScroll: true });
  }).observe(document.body, { childList: true, subtree: true });
}

/** Call it before the pane of a key or a change is closed. */
export function focusOpenRow(): void {
  document.querySelector<HTMLElement>('.row[aria-current="true"]')?.focus({ preventScroll: true });
}

/** Closes the pane of the selected key or change. */
export function closeOnEscape({ key }: KeyboardEvent): void {
  if (key !== 'Escape') return;
  focusOpenRow();
  navigate({ key: undefined, rev: undefined });
}

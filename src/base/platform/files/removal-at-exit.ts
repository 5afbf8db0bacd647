import { rmSync } from 'node:fs';
import { raise } from '../process/signals.js';

/** Signals that end a process without an `exit` event if there is no listener. */
const SIGNALS = ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGQUIT'] as const;

/** A write that is under way can create a file while its directory is being removed. */
const RETRIES = 3;

const paths = new Map<string, (() => boolean) | undefined>();

/**
 * Removes a file or a directory when the process exits or a signal ends it. Returns a function that
 * cancels this.
 * @param isKept is asked at that moment, and prevents the removal with true
 */
export function removeAtExit(path: string, isKept?: () => boolean): () => void {
  if (paths.size === 0) listen();
  paths.set(path, isKept);
  return () => {
    if (paths.delete(path) && paths.size === 0) stopListening();
  };
}

/** Returns how many listeners of each signal only clean up, and leave the decision to others. */
export function cleaningListeners(): number {
  return Math.min(paths.size, 1);
}

function listen(): void {
  process.on('exit', removeAll);
  // First, because a listener that removes itself when it is called must still be counted.
  for (const signal of SIGNALS) process.prependListener(signal, endBy);
}

function stopListening(): void {
  process.off('exit', removeAll);
  for (const signal of SIGNALS) process.off(signal, endBy);
}

function removeAll(): void {
  for (const [path, isKept] of paths) {
    if (isKept?.() !== true) rmSync(path, { recursive: true, force: true, maxRetries: RETRIES });
  }
}

/**
 * Removes the paths and lets the signal end the process. If the signal has other listeners, they
 * decide what happens, and the paths are removed on the `exit` event instead.
 */
function endBy(signal: NodeJS.Signals): void {
  if (process.listenerCount(signal) > 1) return;
  removeAll();
  stopListening();
  raise(signal);
}

import { closeSync, fstatSync } from 'node:fs';
import { constants } from 'node:os';
import { isatty } from 'node:tty';
import { IS_WINDOWS } from '../system.js';
import { isUnderNohup } from './nohup.js';

/** A shell reports 128 + N as the exit code of a process that signal N has ended. */
const EXIT_BY_SIGNAL = 128;

/**
 * Ends this process by a signal for which it has no listener. Windows cannot send signals, so there
 * the process exits with the code that a shell would report.
 */
export function raise(signal: NodeJS.Signals): void {
  if (IS_WINDOWS) process.exit(EXIT_BY_SIGNAL + constants.signals[signal]);
  process.kill(process.pid, signal);
}

/** Stops the process group, as Ctrl-Z does, until a shell resumes it. Windows has no such thing. */
export function suspendProcessGroup(): void {
  if (!IS_WINDOWS) process.kill(0, 'SIGTSTP');
}

/**
 * Passes the signals that would end this process on to a child. SIGINT is not among them, because
 * the terminal sends it to the child too. So does Windows with every event of a console.
 *
 * @returns a function that ends this
 */
export function forwardEndingSignals(child: { kill(signal: NodeJS.Signals): unknown }): () => void {
  const signals = IS_WINDOWS ? [] : (['SIGTERM', 'SIGHUP', 'SIGQUIT'] as const);
  const forward = (signal: NodeJS.Signals): void => {
    if (signal !== 'SIGHUP' || !isUnderNohup()) child.kill(signal);
  };
  for (const signal of signals) process.on(signal, forward);
  return () => {
    for (const signal of signals) process.off(signal, forward);
  };
}

/** At its exit, Node.js restores the modes of its terminal, and crashes if that has been closed. */
export function releaseClosedTerminal(): void {
  for (const descriptor of IS_WINDOWS ? [] : [0, 1, 2]) {
    if (fstatSync(descriptor).isCharacterDevice() && !isatty(descriptor)) closeSync(descriptor);
  }
}

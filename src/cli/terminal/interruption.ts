/**
 * The ways in which a command can react to Ctrl-C and other signals that ask it to stop: undo its
 * work and die by the signal ({@link undoneBySignals}), finish in good order
 * ({@link abortedBySignals}), or leave the signal to a child process ({@link ignoringSignals}).
 *
 * At the interactive prompt of `batch`, Ctrl-C must end only the running command, and not the
 * process. {@link asPromptCommand} arranges that.
 */

import { cleaningListeners } from '../../base/platform/files/removal-at-exit.js';
import { isUnderNohup } from '../../base/platform/process/nohup.js';
import { raise, releaseClosedTerminal } from '../../base/platform/process/signals.js';
import { CommandFailure } from '../exit.js';

type Signals = readonly NodeJS.Signals[];

/** The signals that etcd's own commands handle. */
export const ETCD_SIGNALS: Signals = ['SIGINT', 'SIGTERM'];

/** The exit code that a shell reports after Ctrl-C. */
export const EXIT_BY_CTRL_C = 130;

/** Set while a command runs that was typed at the prompt of `batch`. */
let promptCommand: AbortController | undefined;

/**
 * Returns the signal that Ctrl-C aborts while a command runs at the prompt of `batch`, unless that
 * command handles Ctrl-C itself. Returns undefined anywhere else.
 */
export function promptInterruption(): AbortSignal | undefined {
  return promptCommand?.signal;
}

/**
 * Runs a command that was typed at the prompt of `batch`. The first Ctrl-C aborts the signal that
 * `work` gets, and a second one ends the process.
 */
export async function asPromptCommand<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const listenersBefore = stopSignals().map((name) => [name, process.listeners(name)] as const);
  const handlers = (): number => process.listenerCount('SIGINT') - cleaningListeners();
  const listener = (): void => {
    if (controller.signal.aborted) process.exit(EXIT_BY_CTRL_C);
    // If the command has added a handler of its own, that handler decides what Ctrl-C does.
    if (handlers() <= handlersBefore) controller.abort(new CommandFailure(EXIT_BY_CTRL_C));
  };
  process.on('SIGINT', listener);
  const handlersBefore = handlers();
  promptCommand = controller;
  try {
    return await work(controller.signal);
  } finally {
    promptCommand = undefined;
    // Commands assume that the process ends with them, and may not remove their signal listeners.
    // Remove them here, or they would react to a Ctrl-C that is meant for a later command.
    for (const [name, kept] of listenersBefore) {
      for (const each of process.listeners(name)) if (!kept.includes(each)) process.off(name, each);
    }
  }
}

/** Signals that ask a command to stop. Under `nohup`, the user wants SIGHUP to be ignored. */
function stopSignals(): Signals {
  return isUnderNohup() ? ETCD_SIGNALS : [...ETCD_SIGNALS, 'SIGHUP'];
}

/**
 * Calls `handle` for each of the signals. Returns a function that stops listening for some or all
 * of them.
 */
function listen(signals: Signals, handle: NodeJS.SignalsListener): (some?: Signals) => void {
  const listener = (name: NodeJS.Signals): void => {
    if (name === 'SIGHUP')
      process.off('exit', releaseClosedTerminal).on('exit', releaseClosedTerminal);
    handle(name);
  };
  for (const name of signals) process.on(name, listener);
  return (some = signals) => {
    for (const name of some) process.off(name, listener);
  };
}

/**
 * Calls `abort` for the first signal. A second SIGINT or SIGTERM ends the process at once. A second
 * SIGHUP does not, because closing a terminal sends that signal twice: once from the shell and once
 * from the system.
 */
function onFirstSignal(signals: Signals, abort: NodeJS.SignalsListener): () => void {
  const stopListening = listen(signals, (name) => {
    stopListening(ETCD_SIGNALS);
    abort(name);
  });
  return stopListening;
}

/**
 * Runs `work` and aborts it on a signal. `work` must then clean up and throw the abort reason.
 * Afterwards the signal is raised again, so that the parent process sees which signal ended this
 * process.
 */
export async function undoneBySignals<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const stopListening = onFirstSignal(stopSignals(), (name) => controller.abort(name));
  try {
    return await work(controller.signal);
  } catch (error) {
    if (error !== controller.signal.reason) throw error;
    stopListening();
    // At the prompt, raising the signal would end the whole session instead of this command.
    if (error === 'SIGINT' && promptCommand !== undefined) throw new CommandFailure(EXIT_BY_CTRL_C);
    raise(controller.signal.reason);
    return await new Promise<never>(() => {});
  } finally {
    stopListening();
  }
}

/**
 * Returns an AbortSignal that is aborted by the first signal, so that a command can stop
 * gracefully.
 */
export function abortedBySignals(signals: Signals = stopSignals()): AbortSignal {
  const controller = new AbortController();
  onFirstSignal(signals, () => controller.abort());
  return controller.signal;
}

/**
 * Ignores signals until `work` has ended. Ctrl-C still reaches the child processes of `work`,
 * because the terminal sends the signal to them too.
 */
export async function ignoringSignals<Result>(
  work: () => Promise<Result>,
  signals: Signals = stopSignals(),
): Promise<Result> {
  const stopListening = listen(signals, () => {});
  try {
    return await work();
  } finally {
    stopListening();
  }
}

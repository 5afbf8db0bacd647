import { isUnderNohup } from '../../../base/platform/process/nohup.js';
import { raise } from '../../../base/platform/process/signals.js';

type Signals = readonly NodeJS.Signals[];

/** The signals that etcd's own commands handle. */
export const ETCD_SIGNALS: Signals = ['SIGINT', 'SIGTERM'];

/** Signals that ask a command to stop. */
function stopSignals(): Signals {
  return isUnderNohup() ? ETCD_SIGNALS : [...ETCD_SIGNALS, 'SIGHUP'];
}

/** Returns a function that removes the listener from some or all of the signals. */
function listen(signals: Signals, listener: NodeJS.SignalsListener): (some?: Signals) => void {
  for (const name of signals) process.on(name, listener);
  return (some = signals) => {
    for (const name of some) process.off(name, listener);
  };
}

/**
 * Calls `abort` for the first signal. A second one ends the process at once, except for
 * SIGHUP, which both the shell and the system send when a terminal is closed.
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
    raise(controller.signal.reason);
    return await new Promise<never>(() => {});
  } finally {
    stopListening();
  }
}

/** Returns an AbortSignal that is aborted by the first signal, so that a command can stop gracefully. */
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

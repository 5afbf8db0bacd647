/** Signals that ask a command to stop. */
const SIGNALS = ['SIGINT', 'SIGTERM'] as const;

/**
 * Runs `work` and aborts it on SIGINT or SIGTERM. `work` must then clean up and throw the abort
 * reason. Afterwards the signal is raised again, so that the parent process sees which signal ended
 * this process. A second signal ends the process at once.
 */
export async function undoneBySignals<T>(work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const controller = new AbortController();
  const listener = (name: NodeJS.Signals): void => {
    stopListening();
    controller.abort(name);
  };
  const stopListening = (): void => {
    for (const name of SIGNALS) process.removeListener(name, listener);
  };
  for (const name of SIGNALS) process.on(name, listener);
  try {
    return await work(controller.signal);
  } catch (error) {
    if (error !== controller.signal.reason) throw error;
    const [raised] = SIGNALS.filter((name) => name === error);
    if (raised !== undefined) process.kill(process.pid, raised);
    return await new Promise<never>(() => {});
  } finally {
    stopListening();
  }
}

/**
 * Returns an AbortSignal that is aborted by the first SIGINT or SIGTERM, so that a command can stop
 * gracefully. A second SIGINT or SIGTERM ends the process at once.
 */
export function abortedBySignals(): AbortSignal {
  const controller = new AbortController();
  const listener = (): void => {
    for (const name of SIGNALS) process.removeListener(name, listener);
    controller.abort();
  };
  for (const name of SIGNALS) process.on(name, listener);
  return controller.signal;
}

/**
 * Ignores SIGINT and SIGTERM until `work` has ended. Ctrl-C still reaches the child processes of
 * `work`, because the terminal sends the signal to them too.
 */
export async function ignoringSignals<Result>(work: () => Promise<Result>): Promise<Result> {
  const ignore = (): void => {};
  for (const name of SIGNALS) process.on(name, ignore);
  try {
    return await work();
  } finally {
    for (const name of SIGNALS) process.removeListener(name, ignore);
  }
}

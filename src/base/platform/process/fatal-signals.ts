import { constants } from 'node:os';
import type { CCalls } from '../c-library.js';

/** The signals of a bad memory access. Whatever raises SIGABRT prints its own message. */
const SIGNALS = ['SIGBUS', 'SIGSEGV'] as const;

/**
 * Calls `report` before a bad memory access in any thread ends the process. The process still ends
 * with that signal. `report` runs inside the signal handler, so it must only write synchronously.
 *
 * `process.on` cannot do this: its handler returns to the faulting instruction, which fails forever.
 */
export function reportFatalSignals(
  { library, callback }: CCalls,
  report: (signal: NodeJS.Signals) => void,
): void {
  const setHandler = library.func('void *signal(int signal, void *handler)');
  const handler = callback('void (int signal)', (number: number) => {
    // From here on, a second fault ends the process at once.
    for (const name of SIGNALS) setHandler(constants.signals[name], null);
    try {
      report(number === constants.signals.SIGBUS ? 'SIGBUS' : 'SIGSEGV');
    } finally {
      process.kill(process.pid, number);
    }
  });
  for (const name of SIGNALS) setHandler(constants.signals[name], handler);
}

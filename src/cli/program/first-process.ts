import { cleaningListeners } from '../../base/platform/files/removal-at-exit.js';

/** Signals that terminate a process unless it handles them. */
const ENDING_SIGNALS = ['SIGHUP', 'SIGINT', 'SIGQUIT', 'SIGTERM'] as const;

/** Exit code of a Go program that runs as PID 1 of a container and is terminated by a signal. */
const EXIT_BY_SIGNAL = 2;

/** The parts of `process` that {@link endBySignals} uses. */
type SignalledProcess = Pick<NodeJS.Process, 'pid' | 'exit' | 'on' | 'listenerCount'>;

/**
 * Lets signals terminate this process when it is PID 1 of a container. Linux ignores a signal to
 * PID 1 unless the process has a handler for it, so Ctrl-C and `docker stop` would have no effect.
 * If a command handles the signal itself, its own handler decides.
 */
export function endBySignals(target: SignalledProcess): void {
  if (target.pid !== 1) return;
  for (const signal of ENDING_SIGNALS) {
    target.on(signal, () => {
      // Exit only if the command has no listener of its own for this signal. The listener that
      // merely removes temporary files (`cleaningListeners`) does not count as one.
      if (target.listenerCount(signal) - cleaningListeners() === 1) target.exit(EXIT_BY_SIGNAL);
    });
  }
}

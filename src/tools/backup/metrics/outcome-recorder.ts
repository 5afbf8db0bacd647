import { errorMessage } from '../../../base/errors.js';
import type { Period } from '../../../base/period.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { nodeClock } from '../../../base/platform/time/node-clock.js';
import type { Outcome, OutcomeKind } from './backup-metrics.js';

/**
 * Writes the outcomes of `backup follow` to its `--metrics-file` in the background, so that a slow
 * or failing disk does not hold up the storing of changes. One write runs at a time, because each
 * reads the file first. If several outcomes of one kind are waiting, only the latest is written.
 */
export class OutcomeRecorder {
  readonly #path: string;
  readonly #onProblem: (problem: string) => void;
  readonly #waiting = new Map<OutcomeKind, Outcome | undefined>();
  #writing: Promise<void> = Promise.resolve();
  #isFailing = false;
  #restorable: Period | undefined;

  /** @param onProblem called once for each series of failed writes */
  constructor(path: string, onProblem: (problem: string) => void) {
    this.#path = path;
    this.#onProblem = onProblem;
  }

  /** @param outcome undefined for a failure */
  record(kind: OutcomeKind, outcome: Outcome | undefined): void {
    if (!this.#waiting.has(kind)) this.#writing = this.#writing.then(() => this.#write(kind));
    this.#waiting.set(kind, outcome);
  }

  /** Sets the period that can be restored. It is written with the next outcome. */
  setRestorable(period: Period): void {
    this.#restorable = period;
  }

  /** Waits until all outcomes are written. */
  flush(): Promise<void> {
    return this.#writing;
  }

  async #write(kind: OutcomeKind): Promise<void> {
    const outcome = this.#waiting.get(kind);
    this.#waiting.delete(kind);
    try {
      await recordOutcome(this.#path, kind, outcome, this.#restorable);
      this.#isFailing = false;
    } catch (error) {
      if (!this.#isFailing) this.#onProblem(`the metrics are not written: ${errorMessage(error)}`);
      this.#isFailing = true;
    }
  }
}

/**
 * Writes the outcome of a backup or of a drill to a metrics file.
 * @param path if it is empty, nothing is written
 * @param outcome undefined if the backup or the drill failed
 * @throws ErrnoException
 */
export async function recordOutcome(
  path: string,
  what: OutcomeKind,
  outcome: Outcome | undefined,
  restorable?: Period,
): Promise<void> {
  if (path === '') return;
  const { updateMetricsFile } = await import('./metrics-file.js');
  const failure = {
    endedAt: nodeClock.wallMillis(),
    isSuccess: false,
    durationMillis: undefined,
    bytes: undefined,
  };
  await updateMetricsFile({ fs: nodeFs, path }, what, outcome ?? failure, restorable);
}

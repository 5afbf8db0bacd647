import type { Clock } from '../base/platform/time/clock.js';
import { DataDirectoryError } from '../member/bootstrap/directories.js';
import { REPAIR_PERIOD_MILLIS } from '../member/repair/damaged-file.js';
import { LostEntriesError } from '../member/repair/lost-entries-error.js';
import { damageIn } from '../storage/backend/backend.js';

/**
 * Maximum number of restarts within a day. Repairs have a lower limit; this one is for damage that a
 * start does not find again, as with faulty memory.
 */
const MAX_RESTARTS = 5;

/**
 * Decides whether a server that has failed starts again in the same process. It does after finding
 * damage, because a start checks the database and the log and repairs them.
 */
export class Restarts {
  readonly #clock: Pick<Clock, 'monotonicMillis'>;
  #times: number[] = [];

  constructor(clock: Pick<Clock, 'monotonicMillis'>) {
    this.#clock = clock;
  }

  /** Returns whether to start again, and counts the restart. */
  follow(failure: unknown): boolean {
    // This comes from a start that has already given up on the repair.
    if (failure instanceof DataDirectoryError) return false;
    if (damageIn(failure) === undefined && !(failure instanceof LostEntriesError)) return false;
    const now = this.#clock.monotonicMillis();
    this.#times = [...this.#times.filter((time) => now - time < REPAIR_PERIOD_MILLIS), now];
    return this.#times.length <= MAX_RESTARTS;
  }
}

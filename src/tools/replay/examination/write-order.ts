import { demandedRevision } from '../outcomes/known-keys.js';
import type { LoggedRequest } from '../outcomes/logged-request.js';

/** Maximum number of revisions from conditions that are kept: the earliest ones. */
const MAX_NAMED = 100_000;

/** The store had reached `revision` when it applied the entry `index`. */
interface Landmark {
  readonly index: number;
  readonly revision: number;
}

/**
 * Tells whether a write in the log is newer than a row in a database, if the database has lost its
 * end and so does not tell which revision each entry made.
 *
 * This matters for a row that no entry of the log explains. The row is either older than the log, or
 * comes from entries that the log has lost. Two things relate indexes to revisions anyway:
 * - A condition names a revision that its client has read. If entry 90 names revision 52, a write
 *   in entry 95 is newer than a row at revision 48.
 * - Other rows are found in the log. If entry 90 made the row at revision 52, the same follows.
 *
 * Neither is proof, so the result only chooses the value of a key that is reported as doubtful.
 */
export class WriteOrder {
  /** The revisions that conditions name, each higher than the one before. */
  readonly #named: Landmark[] = [];
  /** The first entry that made a row, and the most by which a row's revision exceeds its index. */
  #firstMaker = Number.POSITIVE_INFINITY;
  #maxLead = Number.NEGATIVE_INFINITY;

  /** Call this for each entry, in the order of the log. */
  takeRequest(index: number, logged: LoggedRequest): void {
    if (logged.kind !== 'txn' || this.#named.length === MAX_NAMED) return;
    for (const compare of logged.request.compare) {
      const revision = demandedRevision(compare) ?? 0;
      if (revision > (this.#named.at(-1)?.revision ?? 0)) this.#named.push({ index, revision });
    }
  }

  /** Notes that the entry `index` made a row. Call this from the newest row to the oldest. */
  takeRow(index: number, revision: number): void {
    this.#firstMaker = Math.min(this.#firstMaker, index);
    this.#maxLead = Math.max(this.#maxLead, revision - index);
  }

  /** Whether the entry `index` is newer than the row at `revision`, which is the next to be taken. */
  isNewer(index: number, revision: number): boolean {
    // No entry makes more than one revision, so a later landmark bounds an earlier entry too.
    if (index >= this.#firstMaker || index + this.#maxLead > revision) return true;
    const named = this.#firstNamedFrom(revision);
    if (named === undefined) return false;
    return named.index <= index || named.revision - (named.index - index) >= revision;
  }

  #firstNamedFrom(revision: number): Landmark | undefined {
    let [low, high] = [0, this.#named.length];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.#named[middle] as Landmark).revision < revision) low = middle + 1;
      else high = middle;
    }
    return this.#named[low];
  }
}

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
  /** The lowest index among the entries that made the rows taken so far. */
  #firstMaker = Number.POSITIVE_INFINITY;
  /**
   * The highest value of revision minus index among these rows. If entry 90 made revision 52, it is
   * at least -38: entry 87 then left the store at revision 49 or higher.
   */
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

  /**
   * Whether the write of the entry `index` is newer than the row at `revision`. Call this before
   * that row is given to {@link takeRow}, so that all rows taken so far are newer than it.
   */
  isNewer(index: number, revision: number): boolean {
    // The write is newer if its entry is not before one that made a newer row. It may also be a
    // little before such an entry: each entry makes at most one revision, so counting back gives
    // the lowest revision that the store can have had. The same two tests follow for a condition.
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

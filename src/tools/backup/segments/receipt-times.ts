import { firstIndex } from '../../../base/sorted-keys.js';

/** At most this many receipt times are remembered. */
const MAX_TIMES = 100_000;

/**
 * Remembers when revisions were received, so that they keep their times if they are received again,
 * for example after a reconnect.
 */
export class ReceiptTimes {
  /** The last revision that was received at each time in `#millis`. Both lists are ascending. */
  #revisions: number[] = [];
  #millis: number[] = [];
  #first = Number.POSITIVE_INFINITY;

  /** Add revisions in ascending order. Revisions that are already known are ignored. */
  add(revision: number, millis: number): void {
    const last = this.#revisions.length - 1;
    if (revision <= (this.#revisions[last] ?? 0)) return;
    this.#first = Math.min(this.#first, revision);
    if (this.#millis[last] === millis) {
      this.#revisions[last] = revision;
      return;
    }
    this.#revisions.push(revision);
    this.#millis.push(millis);
    if (this.#revisions.length <= MAX_TIMES) return;
    const dropped = MAX_TIMES / 2;
    this.#first = (this.#revisions[dropped - 1] ?? 0) + 1;
    this.#revisions = this.#revisions.slice(dropped);
    this.#millis = this.#millis.slice(dropped);
  }

  /** Returns undefined if the revision is not known. */
  of(revision: number): number | undefined {
    if (revision < this.#first || revision > (this.#revisions.at(-1) ?? 0)) return undefined;
    return this.#millis[firstIndex(this.#revisions, (each) => each >= revision)];
  }
}

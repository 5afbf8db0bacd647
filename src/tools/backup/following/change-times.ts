import { firstIndex } from '../../../base/sorted-keys.js';

/**
 * A change gets the time of its arrival if the cluster is known to have lacked it less than this
 * long before. Otherwise the change is *late*, and gets the whole period in which it may have been
 * made. The cluster is asked for its revision every 500 ms, so this limit leaves a second for
 * delays.
 */
const LATE_MILLIS = 1500;
/** At most this many arrivals are remembered. */
const MAX_ARRIVALS = 100_000;
/**
 * At most this many of the cluster's answers about its revision are kept while the watch lags
 * behind. Dropping an answer only makes the times of some changes less exact.
 */
const MAX_ANSWERS = 10_000;

/** When a change has arrived, by the wall clock. */
interface Arrival {
  readonly millis: number;
  /** How much earlier it may have been made; 0 if it has arrived in time. */
  readonly lateMillis: number;
}

/**
 * The cluster's answer to a request for its revision: at the time `millis`, it had no revision
 * above `revision`.
 */
interface Answer {
  readonly revision: number;
  readonly millis: number;
}

/**
 * Dates the changes of one history. A change has no time of its own, and may arrive long after it
 * was made: the network may stall, or this process may be paused. But it was made after the last
 * time at which the cluster answered with a lower revision.
 *
 * Arrivals are remembered, so that a change keeps its time if it is received again, as happens when
 * the watch starts again from the revision of a new full backup.
 */
export class ChangeTimes {
  /**
   * The answers whose revisions the watch has not reached yet, and the one before them. Ascending.
   */
  #answers: Answer[] = [];
  /** The arrivals, each with the last revision that arrived at that time. Ascending. */
  #arrivals: (Arrival & { revision: number })[] = [];
  #firstRevision = Number.POSITIVE_INFINITY;

  /** @param millis when the cluster was asked for its revision */
  addAnswer(revision: number, millis: number): void {
    const last = this.#answers.at(-1);
    if (last !== undefined && revision <= last.revision) this.#answers.pop();
    if (this.#answers.length < MAX_ANSWERS) this.#answers.push({ revision, millis });
  }

  /**
   * Returns when a revision has first arrived.
   * @param earliestMillis the time until which the stored changes are complete
   */
  arrivalOf(revision: number, nowMillis: number, earliestMillis: number): Arrival {
    const last = this.#arrivals.at(-1);
    const isKnown = this.#firstRevision <= revision && revision <= (last?.revision ?? 0);
    if (isKnown) {
      return this.#arrivals[firstIndex(this.#arrivals, (at) => at.revision >= revision)] as Arrival;
    }
    const answeredMillis = this.#lastAnswerBefore(revision)?.millis ?? earliestMillis;
    // If `earliestMillis` lies in the future, the clock has been set back, and it is no lower
    // bound.
    const delay =
      nowMillis - Math.max(answeredMillis, earliestMillis <= nowMillis ? earliestMillis : 0);
    const arrival = { revision, millis: nowMillis, lateMillis: delay < LATE_MILLIS ? 0 : delay };
    if (revision > (last?.revision ?? 0)) this.#remember(arrival);
    return arrival;
  }

  #lastAnswerBefore(revision: number): Answer | undefined {
    const answers = this.#answers;
    while ((answers[1]?.revision ?? revision) < revision) answers.shift();
    return (answers[0]?.revision ?? revision) < revision ? answers[0] : undefined;
  }

  #remember(arrival: Arrival & { revision: number }): void {
    const last = this.#arrivals.at(-1);
    this.#firstRevision = Math.min(this.#firstRevision, arrival.revision);
    if (last?.millis === arrival.millis && last.lateMillis === arrival.lateMillis) {
      last.revision = arrival.revision;
    } else if (this.#arrivals.push(arrival) > MAX_ARRIVALS) {
      const dropped = this.#arrivals.splice(0, MAX_ARRIVALS / 2);
      this.#firstRevision = (dropped.at(-1)?.revision ?? 0) + 1;
    }
  }
}

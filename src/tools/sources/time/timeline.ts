import { EXACT_MILLIS, type TimeEvidence, type TimeSpan } from '../../../base/time-span.js';

/** When a revision was made, in ms since 1970. An undefined bound is unknown. */
export interface TimeBounds {
  readonly notBefore: number | undefined;
  readonly notAfter: number | undefined;
}

/** Whether a time is known to a second. Otherwise it is an estimate, or unknown. */
export function isExact({ notBefore, notAfter }: TimeBounds): boolean {
  return (notAfter ?? Number.POSITIVE_INFINITY) - (notBefore ?? 0) <= EXACT_MILLIS;
}

interface Mark {
  readonly revision: number;
  readonly millis: number;
}

/** Turns revisions into times and back. */
export class Timeline {
  /** The names of the witnesses. Empty if the source has no times. */
  readonly evidence: readonly string[];
  readonly notes: readonly string[];
  /** The present time by the clock of a running cluster, if it tells that. */
  readonly nowMillis: number | undefined;
  /** The last revision before which the clock was set back, or 0. */
  readonly setBackAt: number = 0;
  readonly current: number;
  /** Revisions from each mark on are not before its time. Both lists ascend in both fields. */
  readonly #lower: Mark[] = [];
  /** Revisions up to each mark are not after its time. */
  readonly #upper: Mark[] = [];

  /** @param current the last revision; what the evidence says about later ones is ignored */
  constructor(evidence: readonly TimeEvidence[], current: number) {
    this.current = current;
    this.notes = evidence.flatMap(({ notes = [] }) => notes);
    this.nowMillis = evidence.find(({ nowMillis }) => nowMillis !== undefined)?.nowMillis;
    const isUseful = ({ first, notBefore }: TimeSpan) => first <= current && notBefore > 0;
    this.evidence = evidence.filter(({ spans }) => spans.some(isUseful)).map(({ name }) => name);
    const spans = evidence.flatMap((each) => each.spans).filter(({ first }) => first <= current);
    const uppers = spans.map(({ last, notAfter }) => ({
      revision: Math.min(last, current),
      millis: notAfter,
    }));
    uppers.push({ revision: current, millis: this.nowMillis ?? Number.POSITIVE_INFINITY });
    for (const mark of uppers.sort((a, b) => b.revision - a.revision || a.millis - b.millis)) {
      if (mark.millis < (this.#upper.at(-1)?.millis ?? Number.POSITIVE_INFINITY))
        this.#upper.push(mark);
    }
    this.#upper.reverse();
    for (const { first: revision, notBefore } of spans.sort((a, b) => a.first - b.first)) {
      const ceiling = this.#upperOf(revision);
      // Of two readings that exclude each other, the later one counts: clocks get corrected.
      if (ceiling !== undefined && notBefore > ceiling.millis + EXACT_MILLIS) {
        this.setBackAt = Math.max(this.setBackAt, ceiling.revision);
        continue;
      }
      const millis = Math.min(notBefore, ceiling?.millis ?? notBefore);
      if (millis > (this.#lower.at(-1)?.millis ?? 0)) this.#lower.push({ revision, millis });
    }
  }

  boundsOf(revision: number): TimeBounds {
    const lower = this.#lower[firstIndex(this.#lower, (mark) => mark.revision > revision) - 1];
    return { notBefore: lower?.millis, notAfter: this.#upperOf(revision)?.millis };
  }

  /**
   * Returns the bounds of the revision that was current at a time: those up to `low` had been made,
   * and those after `high` had not. `low` is 0 if no revision is known to be that old.
   */
  revisionsAt(millis: number): { readonly low: number; readonly high: number } {
    const isLater = (mark: Mark): boolean => mark.millis > millis;
    const low = this.#upper[firstIndex(this.#upper, isLater) - 1]?.revision ?? 0;
    const later = this.#lower[firstIndex(this.#lower, isLater)]?.revision ?? this.current + 1;
    return { low, high: later - 1 };
  }

  /** Whether the time of each revision after this one is known to a second. */
  isExactAfter(revision: number): boolean {
    // The bounds are widest just before a lower one rises.
    const ends = [...this.#lower.map((mark) => mark.revision - 1), this.current];
    return ends.every((end) => end <= revision || isExact(this.boundsOf(end)));
  }

  #upperOf(revision: number): Mark | undefined {
    return this.#upper[firstIndex(this.#upper, (mark) => mark.revision >= revision)];
  }
}

/** Returns where a test begins to hold, or the length. */
function firstIndex(marks: readonly Mark[], holds: (mark: Mark) => boolean): number {
  let [low, high] = [0, marks.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (holds(marks[middle] as Mark)) high = middle;
    else low = middle + 1;
  }
  return low;
}

import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { firstIndex } from '../../../base/sorted-keys.js';
import {
  EXACT_MILLIS,
  type TimeBounds,
  type TimeEvidence,
  type TimeSpan,
} from '../../../base/time-span.js';

export type { TimeBounds };

/** Whether a time is known to a second. Otherwise it is an estimate, or unknown. */
export function isExact({ notBefore, notAfter, isDoubtful }: TimeBounds): boolean {
  return !isDoubtful && (notAfter ?? Number.POSITIVE_INFINITY) - (notBefore ?? 0) <= EXACT_MILLIS;
}

/** Returns what two witnesses tell together. An exact one counts most, and then the first. */
export function narrowed(known: TimeBounds, more: TimeBounds | undefined): TimeBounds {
  if (more === undefined || isExact(known)) return known;
  if (known.isDoubtful) return isExact(more) ? { ...more, isDoubtful: true } : known;
  const notBefore = Math.max(known.notBefore ?? 0, more.notBefore ?? 0);
  const notAfter = Math.min(known.notAfter ?? Infinity, more.notAfter ?? Infinity);
  if (notBefore > notAfter) return isExact(more) ? more : known;
  return {
    notBefore: notBefore || undefined,
    notAfter: notAfter < Infinity ? notAfter : undefined,
  };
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
  /** How far that clock is ahead of this machine's. */
  readonly clockOffsetMillis: number;
  /** The last revision before which the clock was set back, or 0. */
  readonly setBackAt: number = 0;
  readonly current: number;
  /** Revisions from each mark on are not before its time. Both lists ascend in both fields. */
  readonly #lower: readonly Mark[];
  /** Revisions up to each mark are not after its time. */
  readonly #upper: readonly Mark[];
  /** The spans that others contradict, in order. */
  readonly #doubtful: TimeSpan[] = [];

  /**
   * @param current the last revision; what the evidence says about later ones is ignored
   * @param localMillis the present time by this machine's clock
   */
  constructor(
    evidence: readonly TimeEvidence[],
    current: number,
    localMillis: number = nodeClock.wallMillis(),
  ) {
    this.current = current;
    this.notes = evidence.flatMap(({ notes = [] }) => notes);
    const running = evidence.find(({ nowMillis }) => nowMillis !== undefined);
    this.nowMillis = running?.nowMillis;
    this.clockOffsetMillis = running?.clockOffsetMillis ?? 0;
    const isUseful = ({ first, notBefore }: TimeSpan) => first <= current && notBefore > 0;
    this.evidence = evidence.filter(({ spans }) => spans.some(isUseful)).map(({ name }) => name);
    const spans = evidence.flatMap((each) => each.spans).filter(({ first }) => first <= current);
    spans.sort((a, b) => a.first - b.first);
    const lowerOf = (span: TimeSpan): Mark => ({ revision: span.first, millis: span.notBefore });
    const upperOf = ({ last, notAfter }: TimeSpan): Mark => ({
      revision: Math.min(last, current),
      millis: notAfter,
    });
    const uppers = spans.map(upperOf);
    uppers.push({ revision: current, millis: this.nowMillis ?? Number.POSITIVE_INFINITY });
    uppers.sort((a, b) => a.revision - b.revision || b.millis - a.millis);

    // If two readings exclude each other, the clock was ahead at the first or behind at the second.
    // Neither counts, unless the first is still in the future and so is known to be the wrong one.
    const now = Math.max(localMillis, this.nowMillis ?? 0) + EXACT_MILLIS;
    const floors = tightestLower(spans.map(lowerOf).filter(({ millis }) => millis <= now));
    const ceilings = tightestUpper(uppers);
    const mayBeBehind = ({ revision, millis }: Mark): boolean =>
      millis + EXACT_MILLIS < (lowerAt(floors, revision)?.millis ?? 0);
    this.#upper = tightestUpper(uppers.filter((mark) => !mayBeBehind(mark)));
    const lowers: Mark[] = [];
    for (const span of spans) {
      const { revision, millis } = upperAt(ceilings, span.first) ?? lowerOf(span);
      const mayBeAhead = span.notBefore > millis + EXACT_MILLIS;
      if (mayBeAhead) this.setBackAt = Math.max(this.setBackAt, revision);
      else lowers.push({ revision: span.first, millis: Math.min(span.notBefore, millis) });
      if (mayBeAhead || mayBeBehind(upperOf(span))) this.#doubtful.push(span);
    }
    this.#lower = tightestLower(lowers);
  }

  /** Returns the time of a revision. A doubtful one is returned as it was recorded. */
  boundsOf(revision: number): TimeBounds {
    const span = this.#doubtfulSpanIn(revision, revision);
    if (span === undefined) return this.certainBoundsOf(revision, revision);
    const notAfter = Number.isFinite(span.notAfter) ? span.notAfter : undefined;
    return { notBefore: span.notBefore || undefined, notAfter, isDoubtful: true };
  }

  /** Returns when some revisions were made, by the readings that nothing contradicts. */
  certainBoundsOf(first: number, last: number): TimeBounds {
    const notBefore = lowerAt(this.#lower, first)?.millis;
    return { notBefore, notAfter: upperAt(this.#upper, last)?.millis };
  }

  /** Whether the recorded time of one of these revisions is doubtful. */
  hasDoubts(first: number, last: number = this.current): boolean {
    return first <= last && this.#doubtfulSpanIn(first, last) !== undefined;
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

  #doubtfulSpanIn(first: number, last: number): TimeSpan | undefined {
    const span = this.#doubtful[firstIndex(this.#doubtful, (each) => each.first > last) - 1];
    return span !== undefined && span.last >= first ? span : undefined;
  }
}

/** Leaves out the lower bounds that follow from earlier ones. The marks ascend by revision. */
function tightestLower(marks: readonly Mark[]): Mark[] {
  const kept: Mark[] = [];
  for (const mark of marks) if (mark.millis > (kept.at(-1)?.millis ?? 0)) kept.push(mark);
  return kept;
}

/** Leaves out the upper bounds that follow from later ones. The marks ascend by revision. */
function tightestUpper(marks: readonly Mark[]): Mark[] {
  const kept: Mark[] = [];
  for (const mark of marks.toReversed()) {
    if (mark.millis < (kept.at(-1)?.millis ?? Number.POSITIVE_INFINITY)) kept.push(mark);
  }
  return kept.reverse();
}

function lowerAt(marks: readonly Mark[], revision: number): Mark | undefined {
  return marks[firstIndex(marks, (mark) => mark.revision > revision) - 1];
}

function upperAt(marks: readonly Mark[], revision: number): Mark | undefined {
  return marks[firstIndex(marks, (mark) => mark.revision >= revision)];
}

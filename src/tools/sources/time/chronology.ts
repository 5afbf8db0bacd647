import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { firstIndex } from '../../../base/sorted-keys.js';
import {
  EXACT_MILLIS,
  type TimeBounds,
  type TimeEvidence,
  type TimeSpan,
} from '../../../base/time-span.js';

/*
 * etcd does not store when a revision was made, yet users name states by time ("--since 10m"). The
 * times therefore come from evidence, such as the times that an etcdkit member or a backup has
 * recorded, or the renewal times in Kubernetes' Leases. Each kind of evidence gives bounds for some
 * revisions. This file combines them into bounds for every revision.
 *
 * Revisions are made in order, so a bound also holds for the neighbours. If revision 100 was made
 * at 12:00:00 and revision 110 at 12:00:10, revision 105 was made between these two times.
 */

export type { TimeBounds };

/** Whether a time is known to a second. Otherwise it is an estimate, or unknown. */
export function isExact({ notBefore, notAfter, isDoubtful }: TimeBounds): boolean {
  return !isDoubtful && (notAfter ?? Number.POSITIVE_INFINITY) - (notBefore ?? 0) <= EXACT_MILLIS;
}

/**
 * Combines two sets of bounds for the time of one revision into their intersection. If they
 * contradict each other, exact bounds win over an estimate, and otherwise `known` wins. Bounds that
 * are marked as doubtful keep that mark.
 */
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

/** A lower or an upper bound for the time of a revision. */
interface Bound {
  readonly revision: number;
  readonly millis: number;
}

/** Says when a revision was made, and which revision was current at a time. */
export class Chronology {
  /** The names of the evidence that has times, for messages. Empty if the source has no times. */
  readonly evidence: readonly string[];
  /** What the user should know about the clocks, one sentence each. */
  readonly notes: readonly string[];
  /** The present time by the clock of a running cluster, if it tells that. */
  readonly nowMillis: number | undefined;
  /** How far the cluster's clock is ahead of this machine's. */
  readonly clockOffsetMillis: number;
  /**
   * If the times show that the clock was set back: the revision before which that last happened.
   * Otherwise 0.
   */
  readonly setBackAt: number = 0;
  readonly current: number;
  /**
   * Each bound says that its revision, and every later one, was made at its time or later. This
   * list and the next are sorted by revision, and thereby also by time.
   */
  readonly #lower: readonly Bound[];
  /** Each bound says that its revision, and every earlier one, was made at its time or earlier. */
  readonly #upper: readonly Bound[];
  /** The spans whose times contradict those of other revisions, sorted by revision. */
  readonly #contradicted: TimeSpan[] = [];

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
    const useful = evidence.filter(({ spans }) => spans.some(isUseful));
    this.evidence = [...new Set(useful.map(({ name }) => name))];
    const spans = evidence.flatMap((each) => each.spans).filter(({ first }) => first <= current);
    spans.sort((a, b) => a.first - b.first);
    const lowerOf = (span: TimeSpan): Bound => ({ revision: span.first, millis: span.notBefore });
    const upperOf = ({ last, notAfter }: TimeSpan): Bound => ({
      revision: Math.min(last, current),
      millis: notAfter,
    });
    const uppers = spans.map(upperOf);
    uppers.push({ revision: current, millis: this.nowMillis ?? Number.POSITIVE_INFINITY });
    uppers.sort((a, b) => a.revision - b.revision || b.millis - a.millis);

    // Two recorded times contradict each other if the later revision has the earlier time, such as
    // revision 100 at 12:05 and revision 110 at 12:00. The clock was then ahead at revision 100 or
    // behind at revision 110. We cannot tell which, so neither time is used as a bound. The
    // exception is a time that is still in the future: it must be the wrong one, so the other one
    // is used.
    const now = Math.max(localMillis, this.nowMillis ?? 0) + EXACT_MILLIS;
    const floors = tightestLower(spans.map(lowerOf).filter(({ millis }) => millis <= now));
    const ceilings = tightestUpper(uppers);
    const mayBeBehind = ({ revision, millis }: Bound): boolean =>
      millis + EXACT_MILLIS < (lowerAt(floors, revision)?.millis ?? 0);
    this.#upper = tightestUpper(uppers.filter((bound) => !mayBeBehind(bound)));
    const lowers: Bound[] = [];
    for (const span of spans) {
      const { revision, millis } = upperAt(ceilings, span.first) ?? lowerOf(span);
      const mayBeAhead = span.notBefore > millis + EXACT_MILLIS;
      if (mayBeAhead) this.setBackAt = Math.max(this.setBackAt, revision);
      else lowers.push({ revision: span.first, millis: Math.min(span.notBefore, millis) });
      if (mayBeAhead || mayBeBehind(upperOf(span))) this.#contradicted.push(span);
    }
    this.#lower = tightestLower(lowers);
  }

  /**
   * Returns when a revision was made. If its recorded time contradicts another one, that time is
   * returned as it was recorded, and marked as doubtful.
   */
  boundsOf(revision: number): TimeBounds {
    const span = this.#contradictedSpanIn(revision, revision);
    if (span === undefined) return this.certainBoundsOf(revision, revision);
    const notAfter = Number.isFinite(span.notAfter) ? span.notAfter : undefined;
    return { notBefore: span.notBefore || undefined, notAfter, isDoubtful: true };
  }

  /** Returns when a range of revisions was made, using only the times that nothing contradicts. */
  certainBoundsOf(first: number, last: number): TimeBounds {
    const notBefore = lowerAt(this.#lower, first)?.millis;
    return { notBefore, notAfter: upperAt(this.#upper, last)?.millis };
  }

  /** Whether the recorded time of any of these revisions contradicts that of another revision. */
  hasContradictedTime(first: number, last: number = this.current): boolean {
    return first <= last && this.#contradictedSpanIn(first, last) !== undefined;
  }

  /**
   * Returns the range in which the revision lies that was current at a time. The revisions up to
   * `low` had been made by then, and those after `high` had not. `low` is 0 if no revision is known
   * to be that old.
   */
  revisionsAt(millis: number): { readonly low: number; readonly high: number } {
    const isLater = (bound: Bound): boolean => bound.millis > millis;
    const low = this.#upper[firstIndex(this.#upper, isLater) - 1]?.revision ?? 0;
    const later = this.#lower[firstIndex(this.#lower, isLater)]?.revision ?? this.current + 1;
    return { low, high: later - 1 };
  }

  /** Whether the time of each revision after this one is known to a second. */
  isExactAfter(revision: number): boolean {
    // Among the revisions that share a lower bound, the last one has the latest upper bound, and so
    // the least exact time. It is enough to check that one.
    const ends = [...this.#lower.map((bound) => bound.revision - 1), this.current];
    return ends.every((end) => end <= revision || isExact(this.boundsOf(end)));
  }

  #contradictedSpanIn(first: number, last: number): TimeSpan | undefined {
    const span =
      this.#contradicted[firstIndex(this.#contradicted, (each) => each.first > last) - 1];
    return span !== undefined && span.last >= first ? span : undefined;
  }
}

/** Leaves out the lower bounds that follow from earlier ones. The bounds ascend by revision. */
function tightestLower(bounds: readonly Bound[]): Bound[] {
  const kept: Bound[] = [];
  for (const bound of bounds) if (bound.millis > (kept.at(-1)?.millis ?? 0)) kept.push(bound);
  return kept;
}

/** Leaves out the upper bounds that follow from later ones. The bounds ascend by revision. */
function tightestUpper(bounds: readonly Bound[]): Bound[] {
  const kept: Bound[] = [];
  for (const bound of bounds.toReversed()) {
    if (bound.millis < (kept.at(-1)?.millis ?? Number.POSITIVE_INFINITY)) kept.push(bound);
  }
  return kept.reverse();
}

/** Returns the lower bound that holds for a revision: the last one at or before the revision. */
function lowerAt(bounds: readonly Bound[], revision: number): Bound | undefined {
  return bounds[firstIndex(bounds, (bound) => bound.revision > revision) - 1];
}

/** Returns the upper bound that holds for a revision: the first one at or after the revision. */
function upperAt(bounds: readonly Bound[], revision: number): Bound | undefined {
  return bounds[firstIndex(bounds, (bound) => bound.revision >= revision)];
}

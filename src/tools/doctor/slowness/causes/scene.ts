/** Joins what logs, metrics and probes say about each member during one incident. */

import type { Facts, ServerFacts } from '../../facts.js';
import type { Cause } from '../../incident.js';
import { CHANGE_FACTOR, valuesBefore } from '../../series/baseline.js';
import { overlapOf, type Period } from '../../series/runs.js';
import type { Series } from '../../series/series.js';
import { either, type SignalId, type Values, valuesBy } from '../../series/signals.js';
import { gapsAmong, intervalsOf, Span } from '../../series/span.js';
import type { Episode, MemberEvent, Tally } from '../../slowness-facts.js';
import { emptyTally } from '../digest/tally.js';
import { isAlone, type Track, tracksOf } from '../evidence/tracks.js';

/** A cause accounts for an incident from this part of the slow time on. The rest is its backlog. */
export const MAJOR_SHARE = 0.3;
/** Below this part, it must not pass for the explanation, even if there is no other. */
export const MINOR_SHARE = 0.1;
/** A process that used this much more CPU than before was at work, and not waiting. */
const BUSY_CORES = 0.4;
/** Totals have no times. They speak of an incident only if it is a tenth of the member's uptime. */
const MAX_UPTIME_FACTOR = 10;

const NOT_MEASURED = new Span({ times: [], readings: {} }, 0, 0);
const NO_VALUES = valuesBy(() => Number.NaN);

export interface Witness extends Track {
  /** Whether its log, which may have no slow request at all, covers the incident. */
  readonly hasLog: boolean;
  readonly tally: Tally;
  readonly events: readonly MemberEvent[];
  readonly logged: Series | undefined;
  /** The doctor's own sample, if that was taken during the incident. */
  readonly live: ServerFacts | undefined;
  /** The metrics that cover the incident best, and where they are from. */
  readonly span: Span;
  readonly source: 'history' | 'sample' | 'totals' | undefined;
  /** The times between its scrapes during the incident, and those of them that are gaps. */
  readonly intervals: readonly Span[];
  readonly gaps: readonly Span[];
  readonly during: Values;
  /** Only a history tells what was usual. */
  readonly before: Values;
}

export interface Scene {
  readonly facts: Facts;
  readonly start: number;
  readonly end: number;
  /** For how long the member that was hit hardest was slow. */
  readonly costMillis: number;
  readonly witnesses: readonly Witness[];
  readonly isOngoing: boolean;
  /** Whether the cluster is known to have only one member. */
  readonly isAlone: boolean;
}

export interface Explanation extends Cause {
  /** The members at which it was measured. */
  readonly at: readonly Witness[];
  /** Set if it was measured, but took too little of the slow time to be the explanation. */
  readonly isMinor?: boolean;
}

/** Looks for one kind of cause. It gets the causes that were found so far. */
export type Detector = (scene: Scene, found: readonly Explanation[]) => readonly Explanation[];

export function sceneOf(
  facts: Facts,
  episode: Period & Partial<Episode>,
  costMillis: number,
  isLive: boolean,
): Scene {
  const { start, end, tallies = [], events = [], series } = episode;
  const witnesses = tracksOf(facts).map((track): Witness => {
    const { logAt = -1, history, server } = track;
    const log = facts.slowness?.members[logAt];
    const tally = tallies.find(({ member }) => member === logAt);
    const { span, source } = bestSpan(track, episode, isLive);
    const intervals = history === undefined ? [] : intervalsOf(history, start, end);
    return {
      ...track,
      // A member that is well logs nothing, so its last line may be older than the incident.
      hasLog: tally !== undefined || (log !== undefined && log.firstTime <= start),
      tally: tally ?? emptyTally(start),
      events: events.filter(({ member }) => member === logAt),
      logged: series?.[logAt],
      live: isLive ? server : undefined,
      span,
      source,
      intervals,
      gaps: gapsAmong(intervals, facts.history),
      during: valuesBy(({ valueIn }) => valueIn(span)),
      before: history === undefined ? NO_VALUES : valuesBefore(history, start, end),
    };
  });
  return { facts, start, end, costMillis, witnesses, isOngoing: isLive, isAlone: isAlone(facts) };
}

function bestSpan(
  { history, sample, totals }: Track,
  episode: Period,
  isLive: boolean,
): Pick<Witness, 'span' | 'source'> {
  const { start, end } = episode;
  const past = history && Span.over(history, start, end);
  const now = isLive && sample ? new Span(sample, 0, 1) : undefined;
  if (past && overlapOf(past, episode) > 1000 * (now?.seconds ?? 0))
    return { span: past, source: 'history' };
  if (now) return { span: now, source: 'sample' };
  // An incident without a duration is one of which only the totals tell.
  const isTelling =
    totals &&
    (start === end ||
      (overlapOf(totals, episode) >= (end - start) / 2 &&
        1000 * totals.seconds <= MAX_UPTIME_FACTOR * (end - start)));
  return isTelling ? { span: totals, source: 'totals' } : { span: NOT_MEASURED, source: undefined };
}

/** Returns a duration from a log as a part of the slow time. */
export function shareOf({ costMillis }: Scene, millis: number): number {
  return Math.min(millis / Math.max(costMillis, 1), 1);
}

/** Returns a duration from a member's metrics as a part of the slow time that they cover. */
export function measuredShare({ costMillis }: Scene, { span }: Witness, seconds: number): number {
  return seconds / either(Math.min(costMillis / 1000, span.seconds), costMillis / 1000);
}

/**
 * Returns by how much a rate was higher than before, or NaN if it has not changed. Scrapes that are
 * far apart thin out a short surge, so it is set against the duration of the incident.
 */
export function surgeOf({ start, end }: Scene, witness: Witness, id: SignalId): number {
  const { span, source, during, before } = witness;
  if (source === 'totals' || during[id] < CHANGE_FACTOR * before[id]) return Number.NaN;
  const thinning = source === 'history' ? (1000 * span.seconds) / (end - start) : 1;
  return (during[id] - either(before[id], 0)) * Math.max(thinning, 1);
}

function addedCores(scene: Scene, witness: Witness): number {
  const { span, during, before } = witness;
  return measuredShare(scene, witness, (during.cpu - either(before.cpu, 0)) * span.seconds);
}

/** Neither this nor {@link wasIdle} holds if the CPU was not measured. */
export function wasBusy(scene: Scene, witness: Witness): boolean {
  return witness.source !== 'totals' && addedCores(scene, witness) >= BUSY_CORES;
}

export function wasIdle(scene: Scene, witness: Witness): boolean {
  return addedCores(scene, witness) < BUSY_CORES;
}

/** Returns since when a member that used to sync has completed no fsync. A mean does not show that. */
export function unsyncedSince({ intervals, before, during }: Witness): number | undefined {
  const last = intervals.findLastIndex((span) => span.increase('fsyncs') !== 0);
  return Number.isNaN(either(before.fsync, during.fsync)) ? undefined : intervals[last + 1]?.start;
}

/** Whether one of the causes was measured at a member. */
export function isExplained(witness: Witness, found: readonly Explanation[]): boolean {
  return found.some(({ at, isMinor }) => !isMinor && at.includes(witness));
}

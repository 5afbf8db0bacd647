/** The types of the doctor's results about slowness, now or in the past. */

import type { SignalId } from './series/signals.js';
import type { RequestShape } from './slowness-facts.js';
import type { Verdict } from './verdict.js';

export interface Cause extends Verdict {
  /**
   * `certain`: it was measured, and accounts for the delay. `likely`: it was measured, and fits the delay.
   * `unknown`: the evidence does not decide, and the steps say which measurement does.
   */
  readonly confidence: 'certain' | 'likely' | 'unknown';
}

/** A signal of one member, before and during an incident. */
export interface SignalChange {
  readonly signal: SignalId;
  readonly member: string;
  /** Undefined if the time before was not measured. The signal is then listed if it is high. */
  readonly before: number | undefined;
  readonly during: number;
  /** Its values in equal parts of the plotted period, or null. Empty if the source has no times. */
  readonly points: readonly (number | null)[];
}

export interface Comparison {
  /** The plotted period, which reaches beyond the incident. */
  readonly start: number;
  readonly end: number;
  /** The symptoms, and then the other signals by the size of their change. */
  readonly changes: readonly SignalChange[];
  /** The usual suspects that were low, or as before, at every member where they were measured. */
  readonly normal: readonly SignalChange[];
}

/** A period in which the cluster was slow or refused writes. */
export interface Incident {
  /** In ms since 1970. */
  readonly start: number;
  readonly end: number;
  /** False if only totals since a start tell of it. It then happened at some time between `start` and `end`. */
  readonly isTimed: boolean;
  /** `unknown` if the logs or metrics end with it and no member was asked. Only `ongoing` gives verdicts. */
  readonly state: 'ongoing' | 'over' | 'unknown';
  /** The names of the members whose clients suffered. */
  readonly members: readonly string[];
  /** For how long the member that was hit hardest was slow. Incidents are ranked by it. */
  readonly costMillis: number;
  readonly comparison: Comparison;
  /** The most important one first. */
  readonly causes: readonly [Cause, ...Cause[]];
  /** What clients suffered, and what else happened meanwhile. */
  readonly effects: readonly string[];
  /** The slow requests by shape, the costliest first. */
  readonly requests: readonly RequestShape[];
}

/** The incidents as the report shows them. */
export interface IncidentSummary {
  /** Undefined if no incident lies in the past. */
  readonly headline: string | undefined;
  /** The lines of a chart, which must not be broken. */
  readonly bars: readonly string[];
  /** The incidents that are not among the verdicts, each with its time in its title. */
  readonly past: readonly Verdict[];
  /** The table of what changed, for those of the verdicts and of `past` that have one. */
  readonly tables: ReadonlyMap<Verdict, readonly string[]>;
  readonly remarks: readonly string[];
  readonly json: readonly object[];
}

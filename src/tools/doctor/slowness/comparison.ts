/** Ranks the signals by how much they changed during an incident, against the time before it. */

import type { Comparison, SignalChange } from '../incident.js';
import { CHANGE_FACTOR, periodAround, valuesBefore } from '../series/baseline.js';
import { type Period, spanOf } from '../series/runs.js';
import type { Series } from '../series/series.js';
import { SIGNAL_IDS, SIGNALS, type SignalId, type Values, valuesBy } from '../series/signals.js';
import { Span } from '../series/span.js';
import { type Scene, unsyncedSince, type Witness } from './causes/scene.js';
import { groupBy } from './digest/time-slots.js';

const PLOTTED_POINTS = 60;
/** The usual suspects. That they have not changed is worth saying. */
const SUSPECTS: readonly SignalId[] = ['fsync', 'roundTrip', 'cpu'];
/** No size is high by itself. */
const SIZES: readonly SignalId[] = ['memory', 'usedBytes'];

/** What one source has measured of one member. */
interface Measured {
  readonly before: Values;
  readonly during: Values;
  readonly series: Series | undefined;
}

interface Row extends Omit<SignalChange, 'points'> {
  readonly series: Series | undefined;
  readonly factor: number;
}

export function comparisonOf(scene: Scene): Comparison {
  const all = scene.witnesses.flatMap((witness) => rowsOf(scene, witness));
  // A fault reaches all members, so each signal is shown where it changed most.
  const rows = groupBy(
    all.sort((a, b) => b.factor - a.factor),
    ({ signal }) => signal,
  ).map(([row]) => row);
  const changed = rows.filter(hasChanged);
  const isSymptom = ({ signal }: Row): boolean => SIGNALS[signal].group === 'symptom';
  const symptoms = changed
    .filter(isSymptom)
    .sort((a, b) => SIGNAL_IDS.indexOf(a.signal) - SIGNAL_IDS.indexOf(b.signal));
  const mayHang = scene.witnesses.some((witness) => unsyncedSince(witness) !== undefined);
  const suspects = SUSPECTS.filter((signal) => signal !== 'fsync' || !mayHang);
  const period = plottedPeriod(scene, changed);
  const changeOf = ({ series, factor: _, ...row }: Row): SignalChange => {
    return { ...row, points: series === undefined ? [] : pointsOf(series, row.signal, period) };
  };
  return {
    ...period,
    changes: [...symptoms, ...changed.filter((row) => !isSymptom(row))].map(changeOf),
    normal: rows.filter((row) => suspects.includes(row.signal) && !hasChanged(row)).map(changeOf),
  };
}

function rowsOf(scene: Scene, witness: Witness): Row[] {
  const { name, logged, source, history, before, during } = witness;
  const sources: Measured[] = [];
  // Means since the start say little about an incident whose time is known.
  if (source !== 'totals' || scene.start === scene.end)
    sources.push({ before, during, series: source === 'history' ? history : undefined });
  const span = logged && Span.over(logged, scene.start, scene.end);
  if (logged && span) {
    const ofLog = {
      before: valuesBefore(logged, scene.start, scene.end),
      during: valuesBy(({ valueIn }) => valueIn(span)),
      series: logged,
    };
    // The sample has only the last seconds of it.
    sources.splice(source === 'history' ? 1 : 0, 0, ofLog);
  }
  return SIGNAL_IDS.flatMap((signal) => {
    const best = sources.find((each) => !Number.isNaN(each.during[signal]));
    if (best === undefined) return [];
    const [was, is] = [best.before[signal], best.during[signal]];
    const known = Number.isNaN(was) ? undefined : was;
    if (known === undefined && SIZES.includes(signal)) return [];
    return {
      signal,
      member: name,
      before: known,
      during: is,
      series: best.series,
      factor: factorOf(signal, known ?? 0, is),
    };
  });
}

/** Returns how many times as high or as low a signal became. Below its floor, that is always little. */
function factorOf(signal: SignalId, before: number, during: number): number {
  const least = SIGNALS[signal].floor / CHANGE_FACTOR;
  return Math.max(before, during) / Math.max(Math.min(before, during), least);
}

function hasChanged({ factor }: Row): boolean {
  return factor >= CHANGE_FACTOR;
}

function plottedPeriod(scene: Scene, rows: readonly Row[]): Period {
  const step = scene.facts.history?.stepMillis ?? 0;
  const around = periodAround(scene.start - step, scene.end + step);
  const ends = rows.map(({ series }) => ({
    start: series?.times[0] ?? scene.start,
    end: series?.times.at(-1) ?? scene.end,
  }));
  const covered = spanOf([scene, ...ends]);
  return { start: Math.max(around.start, covered.start), end: Math.min(around.end, covered.end) };
}

function pointsOf(series: Series, signal: SignalId, { start, end }: Period): (number | null)[] {
  const width = (end - start) / PLOTTED_POINTS;
  return Array.from({ length: PLOTTED_POINTS }, (_, at) => {
    const span = Span.over(series, start + at * width, start + (at + 1) * width);
    const value = span === undefined ? Number.NaN : SIGNALS[signal].valueIn(span);
    return Number.isFinite(value) ? value : null;
  });
}

/** Counts the slow requests of each member in equal parts of the examined period, for charts. */

import type { Facts } from '../facts.js';
import { type Period, spanOf } from '../series/runs.js';
import type { Series } from '../series/series.js';
import { either } from '../series/signals.js';
import { intervalsOf } from '../series/span.js';
import { columnsOf } from './digest/collector.js';
import { type Track, tracksOf } from './evidence/tracks.js';

export interface Lanes extends Period {
  readonly lanes: readonly {
    readonly track: Track;
    /** When its source begins. */
    readonly firstTime: number;
    /** When its metrics end. A log may be silent for any time. */
    readonly lastTime?: number;
    readonly counts: readonly number[];
  }[];
}

/** Takes the logs or the metrics, whichever cover more. Undefined if neither covers any time. */
export function lanesOf(facts: Facts): Lanes | undefined {
  const covering = [loggedLanes(facts), measuredLanes(facts)].filter(
    ({ start, end }) => start < end,
  );
  return covering.sort((a, b) => b.end - b.start - (a.end - a.start))[0];
}

function loggedLanes(facts: Facts): Lanes {
  const { start = 0, end = 0, members = [] } = facts.slowness ?? {};
  const lanes = tracksOf(facts).flatMap((track) => {
    const log = members[track.logAt ?? -1];
    return log === undefined ? [] : { track, firstTime: log.firstTime, counts: log.slowRequests };
  });
  return { start, end, lanes };
}

/** Returns the part of the chosen period for which there are metrics. */
export function measuredPeriodOf({ history }: Facts): Period {
  const { start = 0, end = 0, members = [] } = history ?? {};
  const covered = spanOf(
    members.map(({ times }) => ({ start: times[0] ?? end, end: times.at(-1) ?? start })),
  );
  return { start: Math.max(start, covered.start), end: Math.min(end, covered.end) };
}

function measuredLanes(facts: Facts): Lanes {
  const period = measuredPeriodOf(facts);
  const countsOf = (series: Series): number[] =>
    columnsOf(
      intervalsOf(series, period.start, period.end),
      (span) => either(span.increase('slowRequests'), 0),
      period,
    );
  const lanes = tracksOf(facts).flatMap((track) => {
    const { history } = track;
    return history === undefined
      ? []
      : {
          track,
          firstTime: history.times[0] ?? 0,
          lastTime: history.times.at(-1) ?? 0,
          counts: countsOf(history),
        };
  });
  return { ...period, lanes };
}

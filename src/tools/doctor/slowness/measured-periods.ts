/** Finds the periods of slowness in the history of the members' metrics. */

import type { Facts } from '../facts.js';
import { sum } from '../series/numbers.js';
import { CHRONIC, type Period, runsOf, spanOf, withPeaksApart } from '../series/runs.js';
import type { MetricsHistory } from '../series/series.js';
import { stalledFsyncsIn } from '../series/signals.js';
import { intervalsOf, type Span } from '../series/span.js';
import { BRIEF, RESTART_MILLIS, STALL_MILLIS } from './digest/severity.js';
import { groupBy } from './digest/time-slots.js';
import { slowSecondsIn } from './evidence/symptoms.js';
import type { Track } from './evidence/tracks.js';

/** The last scrape is up to a step old, and the examination has taken up to this long since. */
const MAX_AGE_MILLIS = 60_000;
/** Brief spikes that keep coming count once they add up to this. */
const FREQUENT_MILLIS = 3 * BRIEF.costMillis;

interface MeasuredPeriod extends Period {
  readonly costMillis: number;
}

/** The time between two scrapes of a member that was slow. */
interface SlowInterval extends MeasuredPeriod {
  readonly track: Track;
  readonly span: Span;
}

export function measuredPeriods(
  tracks: readonly Track[],
  { start, end }: MetricsHistory,
): MeasuredPeriod[] {
  const restarts: Span[] = [];
  const slow: SlowInterval[] = [];
  for (const track of tracks) {
    for (const span of track.history ? intervalsOf(track.history, start, end) : []) {
      if (span.hasRestart) restarts.push(span);
      // A new process has no leader at first, and has to catch up.
      const costMillis = span.hasRestart ? 0 : 1000 * slowSecondsIn(span);
      if (costMillis > 0) slow.push({ track, span, start: span.start, end: span.end, costMillis });
    }
  }
  const runs = runsOf(slow.sort((a, b) => a.start - b.start)).flatMap((run) =>
    withPeaksApart(run, ({ costMillis }) => costMillis, BRIEF.costMillis),
  );
  const judged = runs.map((run) => ({ ...periodOf(run), harmMillis: harmOf(run, restarts) }));
  const serious = judged.filter(({ harmMillis }) => harmMillis >= BRIEF.costMillis);
  const spikes = judged
    .filter(({ harmMillis }) => harmMillis >= STALL_MILLIS)
    .sort((a, b) => a.start - b.start);
  // Each stays an incident of its own, so that it is compared with the calm before it.
  const frequent = runsOf(spikes, CHRONIC.millis).filter(
    (run) => sum(run.map(({ harmMillis }) => harmMillis)) >= FREQUENT_MILLIS,
  );
  return [...new Set([...serious, ...frequent.flat()])];
}

function periodOf(run: readonly SlowInterval[]): MeasuredPeriod {
  const costs = groupBy(run, ({ track }) => track).map((own) =>
    sum(own.map(({ costMillis }) => costMillis)),
  );
  return { ...spanOf(run), costMillis: Math.max(0, ...costs) };
}

/** Returns the slow time that no restart excuses. A stall is serious however short it was. */
function harmOf(run: readonly SlowInterval[], restarts: readonly Span[]): number {
  const hasStall = ({ span }: SlowInterval): boolean =>
    stalledFsyncsIn(span) > 0 || 1000 * span.increase('defragmentationSeconds') >= STALL_MILLIS;
  // Metrics do not tell a crash from an orderly shutdown, or when between two scrapes it was.
  const isRestart = ({ start, end, costMillis }: SlowInterval): boolean =>
    costMillis < RESTART_MILLIS &&
    restarts.some(
      (restart) =>
        end >= restart.start &&
        start <= Math.min(restart.end, restart.start + end - start) + RESTART_MILLIS,
    );
  const { costMillis } = periodOf(run.filter((each) => !isRestart(each)));
  return Math.max(costMillis, run.some(hasStall) ? BRIEF.costMillis : 0);
}

export function lastScrapeOf({ members }: MetricsHistory): number {
  return Math.max(...members.map(({ times }) => times.at(-1) ?? 0));
}

/** Whether the last scrape tells how the cluster is now. */
export function reachesPresent({ history, period, atMillis }: Facts): boolean {
  if (history === undefined || (period?.until ?? atMillis) < atMillis - MAX_AGE_MILLIS)
    return false;
  return atMillis - lastScrapeOf(history) < history.stepMillis + MAX_AGE_MILLIS;
}

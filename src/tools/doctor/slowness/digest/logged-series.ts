/** Turns the tallies and events of a log into a series like that of the member's metrics. */

import { periodAround } from '../../series/baseline.js';
import type { Column, Series } from '../../series/series.js';
import type { Episode, MemberEvent, Tally } from '../../slowness-facts.js';
import { measureOf, requestsIn } from './tally.js';

const PARTS = { before: 8, during: 16, after: 8 };

/** An amount that is spread evenly over a time. */
interface Amount {
  readonly start: number;
  readonly end: number;
  readonly amount: number;
}

/** @param covered the time that the log covers */
export function loggedSeries(
  episode: Episode,
  tallies: readonly Tally[],
  events: readonly MemberEvent[],
  covered: { readonly start: number; readonly end: number },
): Series {
  const around = periodAround(episode.start, episode.end);
  const first = Math.min(Math.max(around.start, covered.start), episode.start);
  const last = Math.max(Math.min(around.end, covered.end), episode.end);
  const times = [
    ...new Set([
      ...divide(first, episode.start, PARTS.before),
      ...divide(episode.start, episode.end, PARTS.during),
      ...divide(episode.end, last, PARTS.after),
      last,
    ]),
  ];
  const isNear = ({ start, end }: Tally | MemberEvent): boolean => end >= first && start <= last;
  const near = tallies.filter(isNear);
  const ofTallies = (amountOf: (tally: Tally) => number): Amount[] =>
    near.map((tally) => ({ start: tally.start, end: tally.end, amount: amountOf(tally) }));
  const secondsOf = (kind: MemberEvent['kind']): Amount[] =>
    events
      .filter((event) => event.kind === kind && isNear(event))
      .map(({ start, end }) => ({ start, end, amount: (end - start) / 1000 }));
  const columns: Partial<Record<Column, Amount[]>> = {
    slowRequests: ofTallies(requestsIn),
    slowRequestSeconds: ofTallies(requestSecondsIn),
    failedRequests: ofTallies((tally) => measureOf(tally, 'failure').count),
    lateHeartbeats: ofTallies((tally) => measureOf(tally, 'heartbeatGap').count),
    stalledFsyncs: ofTallies((tally) => measureOf(tally, 'fsync').count),
    listedBytes: ofTallies(({ shapes }) =>
      shapes.reduce((sum, { operation, bytes }) => sum + (operation === 'list' ? bytes : 0), 0),
    ),
    compactionSeconds: secondsOf('compaction'),
    defragmentationSeconds: secondsOf('defragmentation'),
    snapshotSeconds: secondsOf('snapshot'),
    elections: events
      .filter((event) => event.formerLeaderId !== undefined && isNear(event))
      .map(({ end }) => ({ start: end, end, amount: 1 })),
  };
  const readings = Object.entries(columns)
    .filter(([, amounts]) => amounts.some(({ amount }) => amount > 0))
    .map(([column, amounts]) => [column, times.map((time) => sumUpTo(amounts, time))]);
  return { times, readings: Object.fromEntries(readings) };
}

function divide(start: number, end: number, parts: number): number[] {
  return Array.from({ length: parts }, (_, at) => start + ((end - start) * at) / parts);
}

/** One request leaves up to three lines, but counts once. */
function requestSecondsIn(tally: Tally): number {
  const [read = 0, write = 0, apply = 0, call = 0] = (
    ['read', 'write', 'apply', 'call'] as const
  ).map((measure) => measureOf(tally, measure).total);
  return Math.max(read + Math.max(write, apply), call) / 1000;
}

function sumUpTo(amounts: readonly Amount[], time: number): number {
  let sum = 0;
  for (const { start, end, amount } of amounts) {
    if (time >= end) sum += amount;
    else if (time > start) sum += (amount * (time - start)) / (end - start);
  }
  return sum;
}

/** Says from a member's metrics whether its clients suffered, and for how long. */

import type { ServerFacts } from '../../facts.js';
import { either, SIGNALS, stalledSecondsIn } from '../../series/signals.js';
import { Span } from '../../series/span.js';
import { BRIEF } from '../digest/severity.js';
import { NOTABLE_SHARE, pausesOf, SLOW_MILLIS, slowReadsOf } from './probes.js';
import { sampleOf, type Track, totalsOf } from './tracks.js';

/** At this duration a member confirms 20 writes in a row per second. SSDs need 1 ms, others 20. */
const SLOW_SYNC_SECONDS = 0.05;
/** The threshold of etcd's alert etcdHighFsyncDurations. Two such syncs are no accident. */
const STALLED_SYNC_SECONDS = 0.5;
/** Fewer syncs say too little about a disk. A start makes several slow ones by itself. */
const MIN_SYNCS = { recent: 5, sinceStart: 20 };
/** A client that ends cancels a request or two, whatever the server does. */
const MIN_FAILURES = 3;
/** One slow request of an otherwise idle member stands for no more slow time than this. */
const MAX_SECONDS_PER_REQUEST = 0.5;
/** A list of this size takes 100 ms by itself. Rarer slow requests may be any others. */
const LARGE_LISTS = { bytes: 10e6, perSecond: 0.2 };
/** A sound member is scraped in a tenth of this. */
const SLOW_SCRAPE_SECONDS = 0.5;

/** The one judge of a disk that is slow all the time: the mean is long, and not from a few outliers. */
export function hasSlowSyncs(span: Span): boolean {
  const count = span.increase('fsyncs');
  const mean = SIGNALS.fsync.valueIn(span);
  if (count > 1 && mean >= STALLED_SYNC_SECONDS) return true;
  const areMostFast = span.increase('fsyncsUpTo32ms') > count / 2;
  return count >= MIN_SYNCS.recent && mean >= SLOW_SYNC_SECONDS && !areMostFast;
}

/** Returns the mean fsync since a server's start, if that is slow and the sample has too few. */
export function formerlySlowSeconds({ metrics }: ServerFacts): number | undefined {
  if (metrics === undefined) return undefined;
  const sample = sampleOf(metrics);
  const [now, totals] = [new Span(sample, 0, 1), totalsOf(sample)];
  if (now.increase('fsyncs') >= MIN_SYNCS.recent || hasSlowSyncs(now)) return undefined;
  const wasSlow = totals.increase('fsyncs') >= MIN_SYNCS.sinceStart && hasSlowSyncs(totals);
  return wasSlow ? SIGNALS.fsync.valueIn(totals) : undefined;
}

export function isSlowNow({ server, sample }: Track): boolean {
  const now = sample && new Span(sample, 0, 1);
  // Reads need not wait for the disk, so they can be fast while writes stall.
  if (now && (hasSlowSyncs(now) || SIGNALS.lag.valueIn(now) > 0)) return true;
  if (now && 1000 * slowSecondsIn(now) >= BRIEF.costMillis) return true;
  return server?.isOverloaded === true || pausesOf(server).length + slowReadsOf(server).length > 0;
}

/**
 * Estimates for how many seconds between two scrapes a member was slow. Counters have no durations,
 * but reads arrive all the time, so the share of them that were slow is about that of the time.
 */
export function slowSecondsIn(span: Span): number {
  const { seconds } = span;
  const reads = either(span.increase('reads'), 0);
  const calls = reads + either(span.increase('writes'), 0);
  const timeOf = (count: number, all: number): number =>
    count < NOTABLE_SHARE * all
      ? 0
      : Math.min((seconds * count) / all, MAX_SECONDS_PER_REQUEST * count);
  const failures = span.increase('failedRequests');
  const slow = span.increase('slowRequests');
  // One scrape may hit an election or a short backlog.
  const isCutOff =
    span.holdsAtEnds('unappliedEntries', (entries) => entries > 0) ||
    span.holdsAtEnds('hasLeader', (value) => value === 0);
  // Large lists are few among the reads, but each of them takes long.
  const hasLargeLists =
    slow >= LARGE_LISTS.perSecond * seconds &&
    span.increase('snapshotMessages') === 0 &&
    span.increase('sentBytes') >= LARGE_LISTS.bytes * Math.max(seconds, slow);
  const hasLongRequests = 1000 * SIGNALS.latency.valueIn(span) >= SLOW_MILLIS;
  // A starved process times only the requests that it has got round to. A scrape is timed from outside.
  const isStarved =
    timeOf(slow, reads) > 0 &&
    span.holdsAtEnds('scrapeSeconds', (each) => each >= SLOW_SCRAPE_SECONDS);
  const estimates = [
    hasLargeLists ? MAX_SECONDS_PER_REQUEST * slow : 0,
    timeOf(slow, reads),
    failures >= MIN_FAILURES ? timeOf(failures, calls) : 0,
    hasLongRequests ? span.increase('requestSeconds') : 0,
    hasSlowSyncs(span) ? span.increase('fsyncSeconds') : stalledSecondsIn(span),
    slow > 0 ? span.increase('defragmentationSeconds') : 0,
    isCutOff || isStarved ? seconds : 0,
  ];
  return Math.min(Math.max(0, ...estimates.filter(Number.isFinite)), seconds);
}

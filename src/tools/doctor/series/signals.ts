/** The one table of what is measured about a member, whatever the source. */

import type { Column } from './series.js';
import type { Span } from './span.js';

export interface Signal {
  readonly group: 'symptom' | 'load' | 'resource' | 'maintenance';
  readonly label: string;
  /** `share` is a part of the time or of all cases, from 0 to 1. */
  readonly unit: 'number' | 'bytes' | 'seconds' | 'share';
  /** Below this, the signal is too small to matter, by whatever factor it has changed. */
  readonly floor: number;
  readonly valueIn: (span: Span) => number;
}

type Formula = Signal['valueIn'];

const rate =
  (column: Column): Formula =>
  (span) =>
    span.rate(column);
const highest =
  (column: Column): Formula =>
  (span) =>
    span.highest(column);
const perMinute =
  (column: Column): Formula =>
  (span) =>
    60 * span.rate(column);
const mean =
  (sum: Column, count: Column): Formula =>
  (span) =>
    span.increase(sum) / span.increase(count);

function signalsOf(group: Signal['group']) {
  return (label: string, unit: Signal['unit'], floor: number, valueIn: Formula): Signal => {
    return { group, label, unit, floor, valueIn };
  };
}

const symptom = signalsOf('symptom');
const load = signalsOf('load');
const resource = signalsOf('resource');
const maintenance = signalsOf('maintenance');

export const SIGNALS = {
  latency: symptom('mean latency', 'seconds', 0.02, mean('requestSeconds', 'timedRequests')),
  slowLatency: symptom(
    'mean latency if slow',
    'seconds',
    0.1,
    mean('slowRequestSeconds', 'slowRequests'),
  ),
  slowRequests: symptom('slow requests/s', 'number', 0.01, rate('slowRequests')),
  failedRequests: symptom('failed requests/s', 'number', 0.1, rate('failedRequests')),
  refusedWrites: symptom('refused writes/s', 'number', 0.1, rate('refusedWrites')),
  lag: symptom('entries behind', 'number', 1, highest('unappliedEntries')),
  lateHeartbeats: symptom('late heartbeats/s', 'number', 0.1, rate('lateHeartbeats')),
  elections: symptom('elections/min', 'number', 0.01, perMinute('elections')),
  leaderless: symptom('time without a leader', 'share', 0.01, (span) => 1 - span.mean('hasLeader')),

  reads: load('reads/s', 'number', 20, rate('reads')),
  writes: load('writes/s', 'number', 20, rate('writes')),
  puts: load('keys written/s', 'number', 500, rate('puts')),
  deletes: load('keys deleted/s', 'number', 100, rate('deletes')),
  logins: load('logins/s', 'number', 1, rate('logins')),
  leaseGrants: load('leases granted/s', 'number', 20, rate('leaseGrants')),
  expiredLeases: load('leases expired/s', 'number', 5, rate('expiredLeases')),
  sentBytes: load('sent to clients/s', 'bytes', 1e6, rate('sentBytes')),
  listedBytes: load('sent in slow lists/s', 'bytes', 1e6, rate('listedBytes')),
  receivedBytes: load('received from clients/s', 'bytes', 500_000, rate('receivedBytes')),
  watchers: load('watchers', 'number', 1000, highest('watchers')),
  slowWatchers: load('watchers catching up', 'number', 0.5, (span) => span.mean('slowWatchers')),
  events: load('watch events/s', 'number', 1000, (span) =>
    either(span.rate('events'), span.rate('watchMessages')),
  ),
  scans: load('concurrent reads', 'number', 0.2, rate('rangeSeconds')),

  cpu: resource('CPU cores', 'number', 0.25, rate('cpuSeconds')),
  memory: resource('memory', 'bytes', 250e6, highest('memoryBytes')),
  usedBytes: resource('database in use', 'bytes', 10e6, highest('usedBytes')),
  fsync: resource('mean WAL fsync', 'seconds', 0.01, mean('fsyncSeconds', 'fsyncs')),
  stalls: resource(
    'fsync stalls/min',
    'number',
    0.01,
    (span) => (60 * stalledFsyncsIn(span)) / span.seconds,
  ),
  commit: resource('mean database commit', 'seconds', 0.025, mean('commitSeconds', 'commits')),
  roundTrip: resource(
    'mean peer round trip',
    'seconds',
    0.01,
    mean('roundTripSeconds', 'roundTrips'),
  ),
  scrape: resource('mean scrape', 'seconds', 0.1, (span) => span.mean('scrapeSeconds')),

  compaction: maintenance('time compacting', 'share', 0.01, (span) =>
    either(span.rate('compactionPauseMillis') / 1000, span.rate('compactionSeconds')),
  ),
  defragmentation: maintenance('time defragmenting', 'share', 0.01, rate('defragmentationSeconds')),
  snapshot: maintenance('time sending snapshots', 'share', 0.05, rate('snapshotSeconds')),
  snapshotParts: maintenance('snapshot parts sent/s', 'number', 10, rate('snapshotMessages')),
} satisfies Record<string, Signal>;

export type SignalId = keyof typeof SIGNALS;

export const SIGNAL_IDS = Object.keys(SIGNALS) as readonly SignalId[];

/** The value of each signal during some time; NaN if it was not measured. */
export type Values = Readonly<Record<SignalId, number>>;

export function valuesBy(measure: (signal: Signal, id: SignalId) => number): Values {
  const entries = SIGNAL_IDS.map((id) => [id, either(measure(SIGNALS[id], id))]);
  return Object.fromEntries(entries);
}

/** Returns the first value that was measured. */
export function either(...values: readonly number[]): number {
  return values.find(Number.isFinite) ?? Number.NaN;
}

/** Returns the number of WAL fsyncs that took over a second. */
export function stalledFsyncsIn(span: Span): number {
  const counted = span.increase('fsyncs') - span.increase('fsyncsUpTo1s');
  return either(counted, span.increase('stalledFsyncs'));
}

/** Returns the least time that those took, with each other fsync at the limit of its bucket. */
export function stalledSecondsIn(span: Span): number {
  const fast = span.increase('fsyncsUpTo32ms');
  const others = 0.032 * fast + 1.024 * (span.increase('fsyncsUpTo1s') - fast);
  return Math.max(stalledFsyncsIn(span), either(span.increase('fsyncSeconds') - others, 0));
}

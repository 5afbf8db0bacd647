import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { reportText } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import {
  READING_NAMES,
  READINGS,
  type Reading,
} from '../../../src/tools/doctor/series/readings.js';
import type { MemberSeries } from '../../../src/tools/doctor/series/series.js';
import { seriesOf } from '../../../src/tools/doctor/series/series.js';
import { Span } from '../../../src/tools/doctor/series/span.js';
import { incidentsOf } from '../../../src/tools/doctor/slowness/incidents.js';
import { summaryOf } from '../../../src/tools/doctor/slowness/summary.js';
import { SEED } from '../../support/scale.js';
import { cluster } from './facts.js';
import { MIDNIGHT } from './slow-logs.js';

const MINUTE = 60_000;
const MINUTES = 360;

/** Counters and the two indexes per second, and the levels of gauges. */
type Rates = Partial<Record<Reading, number>>;
/** What a member does in one minute. After `down`, a new process starts. */
type Behaviour = (minute: number, name: string) => Rates | 'down' | 'unscraped' | false;

/** A large, busy control plane, which takes more than a core and has a slow request now and then. */
const USUAL: Rates = {
  reads: 300,
  writes: 60,
  puts: 180,
  deletes: 5,
  events: 600,
  watchMessages: 600,
  watchers: 1500,
  sentBytes: 3e6,
  receivedBytes: 200_000,
  cpuSeconds: 1.2,
  scrapeSeconds: 0.04,
  ...fsyncs(100, 0.004),
  commits: 10,
  commitSeconds: 0.1,
  ...roundTrips(0.002),
  slowRequests: 0.05,
  failedRequests: 0.05,
  hasLeader: 1,
  committedIndex: 180,
  appliedIndex: 180,
};
const SLOW = { slowRequests: 150 };
const SLOW_DISK = { ...SLOW, ...fsyncs(5, 0.2) };

function fsyncs(count: number, seconds: number): Rates {
  return {
    fsyncs: count,
    fsyncSeconds: count * seconds,
    fsyncsUpTo32ms: seconds < 0.032 ? count : 0,
    fsyncsUpTo1s: count,
  };
}

function roundTrips(seconds: number): Rates {
  return {
    roundTrips: 0.125,
    roundTripSeconds: 0.125 * seconds,
    roundTripsUpTo25ms: seconds < 0.025 ? 0.125 : 0,
  };
}

function memberOf(name: string, offset: number, behave: Behaviour): MemberSeries {
  const points: { time: number; state: Rates }[] = [];
  const state: Rates = { startTime: MIDNIGHT / 1000 - 86_400 };
  for (let minute = 0; minute <= MINUTES; minute++) {
    const time = MIDNIGHT + minute * MINUTE - offset;
    const change = behave(minute, name);
    const rates = { ...USUAL, ...(typeof change === 'object' && change) };
    for (const reading of READING_NAMES.filter((each) => each !== 'startTime')) {
      const { isCounter } = READINGS[reading];
      const rate = rates[reading] ?? 0;
      state[reading] =
        isCounter || reading.endsWith('Index') ? (state[reading] ?? 0) + 60 * rate : rate;
      if (change === 'down' && isCounter) state[reading] = 0;
    }
    if (change === 'down') state.startTime = time / 1000;
    if (typeof change !== 'string') points.push({ time, state: { ...state } });
  }
  const readings = READING_NAMES.map((each) => [each, points.map(({ state }) => state[each])]);
  return {
    name,
    memberId: name,
    times: points.map(({ time }) => time),
    readings: Object.fromEntries(readings),
  };
}

function factsOf(behave: Behaviour): Facts {
  const end = MIDNIGHT + MINUTES * MINUTE;
  const members = ['cp1', 'cp2', 'cp3'].map((name, at) => memberOf(name, 17_000 * at, behave));
  return cluster([], {
    atMillis: end,
    history: { start: MIDNIGHT, end, stepMillis: MINUTE, members },
  });
}

const atNight = (minute: number): boolean => minute > 120 && minute <= 150;
const onFirst =
  (rates: Rates): Behaviour =>
  (minute, name) =>
    atNight(minute) && name === 'cp1' && rates;
const titlesOf = (facts: Facts) =>
  incidentsOf(facts).flatMap(({ causes }) => causes.map(({ title }) => title));

function reportOf(facts: Facts): string {
  const verdicts = diagnose(facts);
  return reportText(facts, verdicts, undefined, { incidents: summaryOf(facts, verdicts, 80) });
}

const BUSY = { ...SLOW, cpuSeconds: 4 };
const WATCHERS = {
  ...BUSY,
  watchers: 20_300,
  events: 92_000,
  watchMessages: 92_000,
  sentBytes: 90e6,
};
const FAULTS: readonly (readonly [string, Behaviour])[] = [
  ['The disk of cp1 was slow', onFirst(SLOW_DISK)],
  ['Events for very many watchers loaded cp1', onFirst(WATCHERS)],
  ['Many password logins loaded cp1', onFirst({ ...BUSY, logins: 40 })],
  [
    'Many leases that expired',
    onFirst({ ...SLOW, expiredLeases: 49, commits: 59, commitSeconds: 0.6 }),
  ],
  [
    'The disk of cp1 was slow',
    onFirst({ ...SLOW_DISK, expiredLeases: 8, commits: 2, commitSeconds: 0.9 }),
  ],
  ['Large reads loaded cp1', onFirst({ ...BUSY, sentBytes: 80e6 })],
  ['Large writes loaded cp1', onFirst({ ...SLOW, receivedBytes: 30e6 })],
  ['A flood of writes loaded cp1', onFirst({ ...BUSY, writes: 6000, puts: 6000 })],
  ['A flood of reads loaded cp1', onFirst({ ...BUSY, reads: 12_000, slowRequests: 4000 })],
  [
    'The process of cp1 was paused',
    onFirst({ ...SLOW, ...fsyncs(10, 0.004), cpuSeconds: 0.2, lateHeartbeats: 4 }),
  ],
  [
    'The network between the members',
    (minute) => atNight(minute) && { ...SLOW, ...roundTrips(0.2) },
  ],
  [
    'cp1 had no quorum',
    (minute, name) => atNight(minute) && (name === 'cp1' ? { hasLeader: 0 } : 'down'),
  ],
];

describe('metrics that are scraped once a minute', () => {
  it.each(FAULTS)('show: %s', (title, behave) => {
    expect(titlesOf(factsOf(behave))).toEqual([expect.stringContaining(title)]);
  });

  it('name the same cause or none, whichever members and readings are missing', async () => {
    const faults = FAULTS.map(([title, behave]) => ({ title, history: factsOf(behave).history }));
    const property = fc.property(
      fc.nat(faults.length - 1),
      fc.subarray(['cp1', 'cp2', 'cp3'], { minLength: 1 }),
      fc.subarray([...READING_NAMES], { maxLength: 12 }),
      (fault, names, dropped) => {
        const { title = '', history } = faults[fault] ?? {};
        const missing = Object.fromEntries(dropped.map((reading) => [reading, undefined]));
        const members = (history?.members ?? [])
          .filter(({ name }) => names.includes(name))
          .map((member) => ({ ...member, readings: { ...member.readings, ...missing } }));
        const facts = cluster([], { history: history && { ...history, members } });
        expect(
          titlesOf(facts).filter(
            (each) => !each.includes(title) && !each.startsWith('Requests were'),
          ),
        ).toEqual([]);
        expect(reportOf(facts)).not.toMatch(/undefined|NaN|Infinity|∞/);
      },
    );
    await fc.assert(property, { seed: SEED, numRuns: 150 });
  });

  it('begin the report of an incident with what changed', () => {
    const report = reportOf(factsOf(onFirst(WATCHERS)));
    expect(report).toMatch(/^1 incident in 6 hours of metrics\. It is over\./);
    expect(report).toMatch(
      /loaded cp1.*\n +before +during\n +cp1 +slow requests\/s +0.05 +150 +▁+.█+.▁+\n/,
    );
    expect(report).toMatch(/watchers +1,500 +20,300 /);
    expect(report).toContain('mean WAL fsync (4.0 ms)');
  });

  it.each<[string, Behaviour, string]>([
    [
      'a load that has no rule',
      onFirst({ ...SLOW, leaseGrants: 900 }),
      "while cp1's leases granted/s rose from 0 to 900",
    ],
    [
      'a backup',
      onFirst({ ...SLOW, sentBytes: 80e6, snapshotMessages: 2400 }),
      "while cp1's snapshot parts sent/s rose",
    ],
    [
      'a distance that was always there',
      (minute) => ({ ...roundTrips(0.04), ...(atNight(minute) && SLOW) }),
      'does not show why',
    ],
    [
      'watchers that were always there',
      (minute) => ({ ...WATCHERS, slowRequests: atNight(minute) ? 150 : 0 }),
      'does not show why',
    ],
  ])('blame nothing for slowness beside %s', (_, behave, headline) => {
    expect(reportOf(factsOf(behave))).toContain('does not show why');
    expect(titlesOf(factsOf(behave))).toEqual([expect.stringContaining(headline)]);
  });

  it.each([
    ['the others serve', {}, 'cp3 fell behind'],
    ['the others are slow too', SLOW, 'does not show why'],
  ])('of a follower that gets few entries while %s', (_, others, title) => {
    const behind = { ...SLOW, committedIndex: 9, appliedIndex: 9 };
    const facts = factsOf((minute, name) => minute > 330 && (name === 'cp3' ? behind : others));
    expect(titlesOf(facts)).toEqual([expect.stringContaining(title)]);
  });

  it('show brief spikes at each compaction, and their schedule', () => {
    const spike = { slowRequests: 15, compactionPauseMillis: 60 };
    const report = reportOf(factsOf((minute) => minute % 5 === 1 && spike));
    expect(report).toMatch(/^1\. .*Compaction slowed cp1, cp2 and cp3/m);
    expect(report).toContain('recurs every 5 minutes');
  });

  it.each<[string, Behaviour]>([
    ['a busy day', () => false],
    ['a load that slows nothing', onFirst({ ...WATCHERS, slowRequests: 0.05 })],
    ['large lists that slow nothing else', onFirst({ sentBytes: 15e6, slowRequests: 0 })],
    ['one brief spike', (minute) => minute === 99 && { slowRequests: 15 }],
    ['a scrape during an election', (minute) => minute === 99 && { hasLeader: 0 }],
    ['an hour without scrapes', (minute) => minute > 60 && minute < 120 && 'unscraped'],
    [
      'a learner that catches up',
      (_, name) => name === 'cp3' && { isLearner: 1, committedIndex: 9, appliedIndex: 9 },
    ],
    [
      'a restore',
      (minute) =>
        minute === 99
          ? 'down'
          : minute === 100 && { committedIndex: -17_000, appliedIndex: -17_000 },
    ],
    [
      'a rolling restart',
      (minute, name) =>
        name === `cp${minute - 100}`
          ? 'down'
          : minute > 100 && minute < 104 && { failedRequests: 30 },
    ],
  ])('show no incident in %s', (_, behave) => {
    expect(reportOf(factsOf(behave))).toMatch(/^No incident found in 6 hours of metrics/);
  });

  it.each([
    [[345, 349, 353, 357], ['restart-loop']],
    [[353, 357], []],
    [[245, 249, 253, 257], []],
  ])('of restarts in the minutes %j give the verdicts %j', (minutes, ids) => {
    const facts = factsOf((minute, name) => name === 'cp2' && minutes.includes(minute) && 'down');
    expect(diagnose(facts).map(({ id }) => id)).toEqual(ids);
  });

  it('do not call a disk fast that has completed no fsync since', () => {
    const stuck = { ...SLOW, ...fsyncs(0, 0), committedIndex: 0, appliedIndex: 0 };
    const report = reportOf(
      factsOf((minute, name) => name === 'cp3' && minute >= 350 && (minute === 350 ? SLOW : stuck)),
    );
    expect(report).toMatch(/cp3 completed no WAL fsync.*candidates: a slow disk/s);
    expect(report).not.toMatch(/was fast|mean WAL fsync/);
  });

  it('do not blame the network for the round trips of members that were frozen', () => {
    const thawed = { ...SLOW, ...roundTrips(0.2), elections: 0.05 };
    const report = reportOf(
      factsOf((minute) => minute > 100 && minute < 110 && (minute < 105 ? 'unscraped' : thawed)),
    );
    expect(report).toMatch(/does not show why.*15 leader elections.*cp1 have a gap of 5 minutes/s);
  });

  it.each([
    [320, ['quota-full']],
    [0, ['failing-requests']],
  ])('of refused writes, with a quota that was raised in minute %i, give %j', (raised, ids) => {
    const facts = factsOf(
      (minute) =>
        minute > 300 && {
          refusedWrites: 60,
          databaseBytes: 2e9,
          quotaBytes: minute < raised ? 2e9 : 8e9,
        },
    );
    expect(diagnose(facts).map(({ id }) => id)).toEqual(ids);
  });

  it.each<[string, string, Rates]>([
    ['the database stays full', 'ongoing', {}],
    ['a defragmentation, which ends no alarm', 'unknown', { databaseBytes: 1e9 }],
    ['deletions, which an alarm allows', 'unknown', { databaseBytes: 1e9, writes: 5 }],
    ['a put succeeds', 'over', { databaseBytes: 1e9, writes: 1, puts: 1 }],
  ])('of a rare writer that was refused, and then %s, call it %s', (_, state, afterwards) => {
    const full = { writes: 0, puts: 0, databaseBytes: 2e9, quotaBytes: 2e9 };
    const facts = factsOf((minute) => {
      if (minute > 350) return { ...full, ...afterwards };
      return minute >= 300 && (minute % 10 === 0 ? { ...full, writes: 1, refusedWrites: 1 } : full);
    });
    expect(incidentsOf(facts).map((incident) => incident.state)).toEqual([state]);
    expect(reportOf(facts).includes('writes stay refused')).toBe(state !== 'over');
    expect(diagnose(facts).map(({ id }) => id)).toEqual(state === 'ongoing' ? ['quota-full'] : []);
  });

  it.each([
    [1, 'over'],
    [0, 'ongoing'],
  ])('of a full member that is gone, and %i puts/s at the others, call it %s', (puts, state) => {
    const refusing = { puts: 0, refusedWrites: 60, databaseBytes: 2e9, quotaBytes: 2e9 };
    const facts = factsOf((minute, name) => {
      if (minute <= 310) return minute > 300 && refusing;
      if (name === 'cp1') return 'unscraped';
      return puts > 0 ? { puts } : refusing;
    });
    expect(incidentsOf(facts).map((incident) => incident.state)).toEqual([state]);
  });

  it.each([
    [MINUTES, ['quorum-lost']],
    [350, ['slow-requests']],
  ])('of slowness up to now, and no leader up to minute %i, give %j', (last, ids) => {
    const facts = factsOf((minute) => minute > 340 && (minute <= last ? { hasLeader: 0 } : SLOW));
    expect(diagnose(facts).map(({ id }) => id)).toEqual(ids);
  });

  it('tell of restarts, which may have been crashes', () => {
    expect(
      reportOf(factsOf((minute, name) => name === 'cp2' && minute % 100 === 50 && 'down')),
    ).toMatch(/cp2 show .*4 restarts/);
  });

  it.each([
    [MINUTES, ['slow-disk']],
    [MINUTES - 2, []],
  ])('of slowness up to minute %i give the verdicts %j', (last, ids) => {
    const facts = factsOf(
      (minute, name) => name === 'cp3' && minute > 340 && minute <= last && SLOW_DISK,
    );
    expect(diagnose(facts).map(({ id }) => id)).toEqual(ids);
  });
});

it('a counter keeps its sum across restarts, also if it is soon higher than before', async () => {
  const step = fc.record({ added: fc.nat(1000), hasRestarted: fc.boolean() });
  const property = fc.property(fc.array(step, { minLength: 1 }), (steps) => {
    const [times, reads, startTime] = [[0], [0], [0]];
    for (const [at, { added, hasRestarted }] of steps.entries()) {
      times.push((at + 1) * MINUTE);
      reads.push((hasRestarted ? 0 : (reads[at] ?? 0)) + added);
      startTime.push(hasRestarted ? 60 * at + 30 : (startTime[at] ?? 0));
    }
    const span = new Span({ times, readings: { reads, startTime } }, 0, steps.length);
    expect(span.increase('reads')).toBe(steps.reduce((sum, { added }) => sum + added, 0));
  });
  await fc.assert(property, { seed: SEED });
});

it.each([
  [{ etcd_server_has_leader: 0 }, ['quorum-lost']],
  [{ etcd_mvcc_db_total_size_in_bytes: 2.1e9 }, ['quota-full']],
  [{ etcd_mvcc_db_total_size_in_bytes: 1.9e9 }, []],
])('a saved page with %j gives the verdicts %j', (more, ids) => {
  const samples = { etcd_server_has_leader: 1, etcd_server_quota_backend_bytes: 2e9, ...more };
  const facts = cluster([], { savedMetrics: [seriesOf('cp1', [{ time: 0, samples }])] });
  expect(diagnose(facts).map(({ id }) => id)).toEqual(ids);
});

import { describe, expect, it } from 'vitest';
import { MINUTE } from '../../../src/base/period.js';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { bundleJson } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { leakedWatchers } from '../../../src/tools/doctor/rules/leaked-watchers.js';
import { notesOf } from '../../../src/tools/doctor/rules/notes.js';
import { cluster, server } from './facts.js';

const idsOf = (facts: Facts): string[] => diagnose(facts).map(({ id }) => id);
const streams = (method: string, count: number) => ({
  [`grpc_server_started_total{grpc_method="${method}"}`]: count + 7,
  [`grpc_server_handled_total{grpc_code="Canceled",grpc_method="${method}"}`]: 7,
});

describe('leases', () => {
  function withLeases(
    withoutKeys: number,
    used: number,
    clients: number,
    ttl = 3600,
    renewals = 0,
  ): Facts {
    const alike = { ttl: { min: ttl, max: ttl }, grantor: undefined };
    const groups = [
      { ...alike, leases: withoutKeys, keys: 0, prefix: '' },
      { ...alike, leases: used, keys: used, prefix: '/workers/' },
    ];
    const leases = { leases: withoutKeys + used, withoutKeys, sampled: 300, groups };
    return cluster(
      [
        server(1, {
          first: streams('LeaseKeepAlive', clients),
          last: { etcd_debugging_lease_renewed_total: renewals },
        }),
      ],
      { leases },
    );
  }

  it.each([
    ['thousands without keys', withLeases(8000, 200, 200), ['leaked-leases']],
    ['as many clients that wait for a lock', withLeases(8000, 200, 8000), []],
    ['short ones that end by themselves', withLeases(1500, 0, 1, 8), []],
    ['short ones that a client keeps renewing', withLeases(8000, 0, 1, 60, 400), ['leaked-leases']],
    ['many that are in use', withLeases(30, 50_000, 1), []],
  ])('%s', (_, facts, ids) => {
    expect(idsOf(facts)).toEqual(ids);
  });

  it('points to the keys of like leases, but not in a bundle without key names', () => {
    const facts = withLeases(8000, 200, 1);
    expect(diagnose(facts)[0]?.evidence.at(-1)).toContain('keys under /workers/');
    expect(bundleJson(facts, false, diagnose)).not.toContain('workers');
  });
});

describe('watchers', () => {
  it.each([
    ['one client has 30,000', 30_000, 1, 1, ['leaked-watchers'], 0],
    ['30,000 clients watch one key', 30_000, 30_000, 1, [], 1],
    ['an API server without its cache', 60_000, 200, 400_000, [], 0],
    ['a small cluster has a few thousand', 3000, 1, 10, [], 0],
  ])('%s', (_, watchers, clients, keys, ids, notes) => {
    const gauges = {
      etcd_debugging_mvcc_watcher_total: watchers,
      etcd_debugging_mvcc_keys_total: keys,
    };
    const facts = cluster([server(1, { first: { ...gauges, ...streams('Watch', clients) } })]);
    expect(idsOf(facts)).toEqual(ids);
    expect(notesOf(facts).filter((note) => note.includes('watchers'))).toHaveLength(notes);
  });

  it.each<[string, (minute: number) => number, number, number]>([
    ['a steady rise', (minute) => 400 + 30 * minute + 200 * (minute % 3), 0, 1],
    ["another member's clients move here", (minute) => (minute < 50 ? 2000 : 6000), 0, 0],
    ['a rise that has ended', (minute) => 100 * Math.min(minute, 60), 0, 0],
    ['a rise by a few percent', (minute) => 100_000 + 30 * minute, 0, 0],
    ['a rise that a restart has cut off', (minute) => 400 + 30 * minute, 110, 0],
  ])('in Prometheus: %s', (_, countAt, startMinute, verdicts) => {
    const minutes = Array.from({ length: 120 }, (_, minute) => minute);
    const readings = {
      watchers: minutes.map(countAt),
      startTime: minutes.map((minute) => (minute < startMinute ? 0 : 60 * startMinute)),
    };
    const members = [
      { name: 'm1', memberId: 'a1', times: minutes.map((each) => each * MINUTE), readings },
    ];
    const history = { start: 0, end: 120 * MINUTE, stepMillis: MINUTE, members };
    expect(leakedWatchers(cluster([], { history }))).toHaveLength(verdicts);
  });
});

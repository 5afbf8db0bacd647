import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import Doctor from '../../../src/commands/doctor.js';
import type { Incident } from '../../../src/tools/doctor/incident.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { incidentsOf } from '../../../src/tools/doctor/slowness/incidents.js';
import { recorded } from '../../interop/slowness/recordings.js';
import { runCommand } from '../../support/run-command.js';
import { SEED } from '../../support/scale.js';
import { tempDir } from '../../support/temp-dir.js';
import { cluster, type ServerOptions, server } from './facts.js';
import {
  diskStall,
  factsOfLogs,
  line,
  MIDNIGHT,
  repeated,
  slowGet,
  slowList,
} from './slow-logs.js';

const HOUR = 3600;
const incidentsIn = (log: string) => incidentsOf(factsOfLogs({ 'cp1.log': log }, 0));
const titlesIn = (log: string) => incidentsIn(log).map(({ causes }) => causes[0].title);
const effectsOf = (incidents: readonly Incident[]) =>
  incidents.flatMap(({ effects }) => effects).join();

describe('an incident', () => {
  it('blames the large lists, although the requests that waited cost more time', () => {
    const log = repeated(
      6,
      (at) => slowList(30 * at) + repeated(50, () => slowGet(30 * at, '800ms')),
    );
    const [incident] = incidentsIn(log);
    expect(incident?.causes).toMatchObject([
      { title: 'Large unpaginated lists of all pods loaded cp1', confidence: 'certain' },
    ]);
    expect(incident?.causes[0].evidence[0]).toMatch(/^6 .* 61 MB each.* one every 30 s/);
    expect(incident?.effects.join()).toContain('waited, by total time: reads of leases');
  });

  it('does not blame a list or a lease that waited for the disk', () => {
    const revoke = { took: '2s', prefix: '', request: 'header:<ID:1 > lease_revoke:<id:7>' };
    const log =
      diskStall(9) + slowList(9.1, '/a', 2e6) + line(9.2, 'apply request took too long', revoke);
    expect(incidentsIn(log)[0]?.causes.map(({ id }) => id)).toEqual(['slow-disk']);
  });

  it('is not sure of the disk if the process may have been frozen during the fsync', () => {
    expect(titlesIn(line(9, 'slow fdatasync', { took: '3s' }))).toEqual([
      'The disk of cp1 stalled (likely cause)',
    ]);
  });

  it.each([
    ['password logins', { 'response type': '/etcdserverpb.Auth/Authenticate' }],
    [
      'writes of secrets',
      {
        'response type': '/etcdserverpb.KV/Txn',
        'request size': 1e6,
        'request content': 'compare:<key:"/registry/secrets/a/b" >',
      },
    ],
  ])(
    'names expensive %s and their client, unless they are too few for the delay',
    (words, fields) => {
      const call = { 'time spent': '1.2s', remote: '10.0.0.9:4000', ...fields };
      const calls = (count: number) =>
        repeated(count, (at) => line((20 * at) / count, 'request stats', call));
      expect(titlesIn(calls(20))).toEqual([expect.stringMatching(/does not show why/)]);
      const [incident] = incidentsIn(calls(200));
      expect(incident?.causes[0].title).toContain(words);
      expect(incident?.causes[0].evidence[0]).toContain('from 10.0.0.9:4000');
    },
  );

  it('does not blame writes for their number, since they pile up behind any stall', () => {
    const call = {
      'time spent': '1.2s',
      'response type': '/etcdserverpb.KV/Put',
      'request size': 500,
      'request content': 'key:"/registry/events/a/b" ',
    };
    const incidents = incidentsIn(repeated(1100, (at) => line(at / 110, 'request stats', call)));
    expect(incidents).toMatchObject([{ causes: [{ confidence: 'unknown' }] }]);
    expect(effectsOf(incidents)).toContain('writes of events');
  });

  it('lists the disk and the lease as candidates if only the end of a lease was slow', () => {
    const revoke = { took: '2s', prefix: '', request: 'header:<ID:1 > lease_revoke:<id:7>' };
    const [incident] = incidentsIn(line(9, 'apply request took too long', revoke));
    expect(incident?.causes[0].evidence.join()).toMatch(/candidates: a slow disk.*a lease/);
  });

  it.each([
    [4.3, /^Compaction slowed cp1/],
    [100, /does not show why/],
  ])(
    'of brief spikes for a week, with compactions that end %d s into each, is %s',
    (end, title) => {
      const spike = (round: number) =>
        repeated(6, (at) => slowGet(300 * round + 0.7 * (at + 1), '650ms')) +
        line(300 * round + end, 'finished scheduled compaction', { took: '4.3s' });
      expect(titlesIn(repeated(2016, spike))).toEqual([expect.stringMatching(title)]);
    },
  );

  it('is never lost by adding slow requests', async () => {
    const kinds = [
      (at: number, took: string) => slowGet(at, took),
      (at: number, took: string) => line(at, 'trace[1] put', { duration: took }),
      (at: number) => line(at, 'waiting for ReadIndex response took too long, retrying'),
    ];
    const burst = fc.record({
      start: fc.integer({ min: 10, max: 4000 }),
      count: fc.integer({ min: 1, max: 150 }),
      gap: fc.constantFrom(0.005, 0.1, 1, 20, 400),
      millis: fc.constantFrom(110, 300, 900, 1500),
      kind: fc.constantFrom(...kinds),
    });
    const property = fc.property(fc.array(burst, { minLength: 2, maxLength: 4 }), (bursts) => {
      const lines = bursts.map(({ start, count, gap, millis, kind }) =>
        Array.from({ length: count }, (_, at) => kind(start + at * gap, `${millis}ms`)),
      );
      const [fewer, more] = [lines.slice(1), lines].map(
        (each) => incidentsIn(each.flat().sort().join('')).length > 0,
      );
      return !fewer || more;
    });
    await fc.assert(property, { seed: SEED, numRuns: 200 });
  });

  it.each([
    [900_000, '1ms', /visited very many keys/],
    [900_000, '890ms', /does not show why/],
    [90, '1ms', /does not show why/],
  ])('of counts of %i keys that wait %s for Raft is %s', (keys, wait, title) => {
    const read = {
      took: '900ms',
      prefix: 'read-only range ',
      request: 'key:"/registry/events/" range_end:"/registry/events0" count_only:true ',
      response: 'range_response_count:0 size:9',
    };
    const trace = {
      detail: '{range_begin:/registry/events/; range_end:/registry/events0; response_count:0; }',
      duration: '900ms',
      steps: [
        `trace[1] 'agreement among raft nodes before linearized reading'  (duration: ${wait})`,
      ],
    };
    const call = {
      'time spent': '900ms',
      'response type': '/etcdserverpb.KV/Range',
      'response count': keys,
      'request content': read.request,
    };
    const count = (at: number) =>
      line(at, 'apply request took too long', read) +
      line(at, 'trace[1] range', trace) +
      line(at, 'request stats', call);
    expect(titlesIn(repeated(10, count))).toEqual([expect.stringMatching(title)]);
  });

  it.each([
    [0, /^The counts of \/queue\/ visited/],
    [60_000, /does not show why/],
  ])('that is going on, with a second of slow counts %i ms before, is %s', (age, title) => {
    const request = 'key:"/queue/" range_end:"/queue0" count_only:true ';
    const read = { took: '400ms', prefix: 'read-only range ', request };
    const call = {
      'time spent': '400ms',
      'response type': '/etcdserverpb.KV/Range',
      'response count': 200_000,
      'request content': request,
    };
    const log =
      line(0, 'starting an etcd server', { name: 'm1' }) +
      repeated(
        100,
        (at) =>
          line(99 + at / 100, 'apply request took too long', read) +
          line(99 + at / 100, 'request stats', call),
      );
    const readAt = MIDNIGHT + 100_000 + age;
    const probes = { localMillis: [1, 1], linearizableMillis: [600, 600, 600] };
    const { slowness } = factsOfLogs({ 'm1.log': log }, readAt);
    const facts = cluster([server(1, { more: { probes } })], { slowness, atMillis: readAt + 3000 });
    expect(diagnose(facts)).toMatchObject([{ title: expect.stringMatching(title) }]);
    expect(incidentsIn(log)).toEqual([]);
  });

  it.each([
    [3, 'i/o timeout', 'slow-network'],
    [2, 'i/o timeout', 'slow-requests'],
    [3, 'connection refused', 'slow-requests'],
  ])('in which %i members report %s about peers is %s', (members, error, id) => {
    const second = (at: number) =>
      slowGet(at, '900ms') + line(at, 'prober detected unhealthy status', { error });
    const logs = ['a', 'b', 'c'].slice(0, members).map((name) => [name, repeated(10, second)]);
    expect(incidentsOf(factsOfLogs(Object.fromEntries(logs), 0))).toMatchObject([
      { causes: [{ id }] },
    ]);
  });

  it.each([
    ['10s', /^A snapshot slowed cp1/],
    ['1s', /does not show why/],
  ])('of ten seconds with a snapshot of %s is %s', (took, title) => {
    const log =
      repeated(10, (at) => slowGet(at + 1, '900ms')) +
      line(10, 'successfully sent database snapshot to client', { took });
    expect(titlesIn(log)).toEqual([expect.stringMatching(title)]);
  });

  it.each([
    [12, 'member-crashed'],
    [90, 'slow-requests'],
  ])('with a crash at second 10, and a successor as leader at second %i, is %s', (second, id) => {
    const lines = [
      ...Array.from({ length: 100 }, (_, at) => slowGet(at, '900ms')),
      line(10.5, 'starting an etcd server'),
      line(10.6, 'restarting local member', { 'local-member-id': 'a1' }),
      line(second, 'raft.node: a1 changed leader from a1 to a2 at term 3'),
    ];
    expect(incidentsIn(lines.sort().join(''))[0]?.causes[0].id).toBe(id);
  });

  it('is read from the text lines of etcd 3.4', () => {
    const log = String.raw`2026-03-02 10:00:03.000000 W | wal: sync duration of 2.5s, expected less than 1s
2026-03-02 10:00:03.001000 W | etcdserver: read-only range request "key:\"/registry/pods/a/b\" " with result "range_response_count:1 size:5" took too long (1.5s) to execute`;
    expect(titlesIn(log)).toEqual(['The disk of cp1 stalled']);
    expect(effectsOf(incidentsIn(log))).toContain('read of pods (1.5 s)');
  });

  it('stands out from an hour of mild slowness', () => {
    const log = repeated(HOUR / 2, (at) =>
      at === 900 ? diskStall(2 * at) : slowGet(2 * at, '300ms'),
    );
    const found = incidentsIn(log).map(({ causes, start, end }) => [
      causes[0].id,
      end - start < 20_000,
    ]);
    expect(found).toEqual([
      ['slow-requests', false],
      ['slow-disk', true],
    ]);
  });

  it('is not explained by a defragmentation that took a tiny part of it', () => {
    const log =
      repeated(300, (at) => slowGet(at, '900ms')) +
      line(299, 'finished defragmenting directory', { took: '1s' });
    expect(incidentsIn(log)[0]?.causes.map(({ id }) => id)).toEqual([
      'slow-requests',
      'blocking-defrag',
    ]);
  });

  it('is not made of a few slow requests in each hour', () => {
    expect(incidentsIn(repeated(200, (at) => slowGet(400 * at, '180ms')))).toEqual([]);
  });

  it.each([
    ['every hour', [1, 2.01, 3, 4]],
    ['every 6 hours', [1, 7, 13]],
    ['every day', [2, 26.02, 50]],
    [undefined, [1, 2.4, 3.1, 9.7]],
  ])('has the schedule %s', (schedule, hours) => {
    const incidents = incidentsIn(hours.map((hour) => diskStall(hour * HOUR)).join(''));
    expect(/recurs (every.*?(hours?|day))/.exec(effectsOf(incidents))?.[1]).toBe(schedule);
  });

  it('that nothing explains points to the cause of the night before, and does not claim it', () => {
    const incidents = incidentsIn(diskStall(2 * HOUR) + slowGet(26 * HOUR, '2.5s'));
    expect(incidents.map(({ causes }) => causes[0].id)).toEqual(['slow-disk', 'slow-requests']);
    expect(effectsOf(incidents)).toMatch(/every day.*as does "The disk of cp1 stalled"/);
  });

  it('is the time for which the database was full', () => {
    const alarm = { alarm: 'NOSPACE' };
    const log = line(0, 'alarm raised', alarm) + line(600, 'alarm disarmed', alarm);
    expect(effectsOf(incidentsIn(log))).toContain('"database space exceeded" for 10 minutes');
  });

  it('gives a verdict only while it goes on', () => {
    const verdictsAt = (seconds: number) =>
      diagnose(factsOfLogs({ cp1: diskStall(9) }, MIDNIGHT + 1000 * seconds)).map(({ id }) => id);
    expect([verdictsAt(10), verdictsAt(60)]).toEqual([['slow-disk'], []]);
  });
});

describe('the digest of a log', () => {
  const log = recorded('defragmentation-3.5').afterwards.logs.a ?? '';
  const inTokyo = (_: string, time: string, fraction: string) =>
    `"ts":"${new Date(Date.parse(`${time}Z`) + 9000 * HOUR).toISOString().slice(0, 19)}${fraction}+0900"`;

  it.each([
    [
      'pieces of lines',
      log.replace(
        /^.+\n/gm,
        (each, at) => `${each.slice(0, 20 + (at % 90))}${at % 2 ? '\n' : ''}${each}`,
      ),
    ],
    ['mixed time zones', log.replace(/"ts":"([^".]+)(\.\d+[13579])Z"/g, inTokyo)],
    ['a second copy', log + log],
  ])('is not changed by %s', (_, changed) => {
    expect(changed).not.toBe(log);
    expect(incidentsIn(changed)).toEqual(incidentsIn(log));
  });

  it('does not grow with the number of keys or with time, and loses no request', () => {
    const endless = repeated(10_000, (at) => slowGet(6 * at, '900ms', `/tenants/${at}/key`));
    const facts = factsOfLogs({ cp1: endless }, 0);
    expect(JSON.stringify(facts).length).toBeLessThan(5000);
    expect(effectsOf(incidentsOf(facts))).toMatch(/10,000 slow requests.*reads below \/tenants\/ /);
  });
});

describe('metrics', () => {
  const idsOf = (options: ServerOptions) =>
    diagnose(cluster([server(1, options)])).map(({ id }) => id);
  const last = {
    etcd_network_client_grpc_sent_bytes_total: 1e8,
    'grpc_server_msg_sent_total{grpc_method="Range"}': 1000,
  };

  it('show large reads among many small ones, but not in reads that are all alike', () => {
    expect(idsOf({ last: { ...last, etcd_server_slow_apply_total: 4 } })).toEqual(['large-reads']);
    expect(idsOf({ last })).toEqual([]);
  });

  it.each([
    [[2, 1700, 2], []],
    [[2, 2500], ['slow-requests']],
    [[600, 600, 600], ['slow-requests']],
  ])('and reads of %j ms give %j', (linearizableMillis, ids) => {
    expect(idsOf({ more: { probes: { localMillis: [1, 1], linearizableMillis } } })).toEqual(ids);
  });

  it.each([
    [1200, ['member-lags']],
    [1480, []],
  ])(
    'of a follower at index %i, while the others went from 1000 to 1500, give %j',
    (index, ids) => {
      const at = (committed: number) => ({
        etcd_server_proposals_committed_total: committed,
        etcd_server_proposals_applied_total: committed,
        etcd_disk_wal_fsync_duration_seconds_count: 0,
        etcd_disk_wal_fsync_duration_seconds_sum: 0,
        etcd_disk_backend_commit_duration_seconds_count: committed,
        etcd_disk_backend_commit_duration_seconds_sum: committed / 1000,
      });
      const servers = [1500, 1500, index].map((last, number) =>
        server(number + 1, { more: { metrics: { seconds: 10, first: at(1000), last: at(last) } } }),
      );
      expect(diagnose(cluster(servers)).map(({ id }) => id)).toEqual(ids);
    },
  );

  it.each([
    [3, 0],
    [5000, 1],
  ])('with two stalls and %i requests show %i incidents', (requests, incidents) => {
    const first = {
      process_start_time_seconds: 1,
      'grpc_server_started_total{grpc_method="Range"}': requests,
      'etcd_disk_wal_fsync_duration_seconds_bucket{le="1.024"}': 8,
      'etcd_disk_wal_fsync_duration_seconds_bucket{le="2.048"}': 10,
      'etcd_disk_wal_fsync_duration_seconds_bucket{le="+Inf"}': 10,
    };
    const facts = cluster([server(1, { first })], { atMillis: 60_000 });
    expect(incidentsOf(facts)).toHaveLength(incidents);
  });

  it.each<[string, ServerOptions]>([
    [
      'leases that are renewed',
      {
        first: { etcd_debugging_lease_granted_total: 5e4, etcd_debugging_lease_renewed_total: 9e5 },
      },
    ],
    [
      'watches that their clients end',
      {
        last: { 'grpc_server_handled_total{grpc_code="Unavailable",grpc_type="bidi_stream"}': 90 },
      },
    ],
    ['a watcher that catches up', { last: { etcd_debugging_mvcc_slow_watcher_total: 1 } }],
    [
      'a doctor that is far away',
      {
        more: {
          probes: { localMillis: Array(9).fill(300), linearizableMillis: Array(7).fill(310) },
        },
      },
    ],
  ])('give no verdict for %s', (_, options) => {
    expect(idsOf(options)).toEqual([]);
  });
});

describe('doctor --log', () => {
  // These logs name no member, so the doctor asks no endpoint.
  const night =
    diskStall(2 * HOUR) +
    repeated(4, (at) => slowList(5 * HOUR + at, '/private\u001b[2J')) +
    line(8 * HOUR, 'saved snapshot');
  const doctor = (stdin: string, ...argv: string[]) =>
    runCommand(Doctor, ['--log=-', ...argv], { program: 'etcdkit', stdin, columns: 70 });

  it('shows past incidents with bars, as text that fits the terminal, and succeeds', async () => {
    const { stdout, exitCode } = await doctor(night);
    expect(stdout).toMatch(/^2 incidents in 6 hours of server logs\. Both are over\./);
    expect(stdout).toMatch(/^ {2}the member {2}▃▁+█▁+ {2}5 slow$/m);
    expect(stdout).not.toContain('No problem found');
    expect(stdout).not.toContain('\u001b');
    expect(stdout.split('\n').filter(({ length }) => length > 70)).toEqual([]);
    expect(exitCode).toBe(0);
  });

  it.each([
    ['--since=2026-03-02T03:00:00Z', 'large-reads'],
    ['--until=2026-03-02T03:00:00Z', 'slow-disk'],
  ])('keeps to %s', async (flag, id) => {
    const report = JSON.parse((await doctor(night, flag, '-w', 'json')).stdout);
    expect(report).toMatchObject({
      healthy: true,
      incidents: [{ state: 'over', causes: [{ id }] }],
    });
  });

  it('says if the period has no line', async () => {
    expect((await doctor(night, '--since=2026-03-03T00:00:00Z')).stdout).toContain(
      'no line in the chosen period',
    );
  });

  it('reports slow requests that nothing explains', async () => {
    const { stdout } = await doctor(repeated(30, (at) => slowGet(at, '400ms')));
    expect(stdout).toContain('candidates: ');
    expect(stdout).not.toContain('No problem found');
  });

  it('puts key names into a bundle only if asked to', async () => {
    const bundle = join(await tempDir(), 'bundle.json');
    await doctor(night, `--bundle=${bundle}`);
    expect(await readFile(bundle, 'utf8')).not.toMatch(/private|registry/);
    await doctor(night, `--bundle=${bundle}`, '--key-names');
    expect(await readFile(bundle, 'utf8')).toContain('/private');
  });
});

describe('a week of hourly spikes', () => {
  const week = (compactsMeanwhile: boolean) => {
    const log = repeated(168, (hour) => {
      const start = 3600 * hour;
      const [begin, end] = [
        line(start, 'compact tree index'),
        line(start + 4.6, 'finished scheduled compaction', { took: '4.6s' }),
      ].map((text) => (compactsMeanwhile ? text : ''));
      return begin + repeated(5, (batch) => slowGet(start + 0.91 * (batch + 1), '900ms')) + end;
    });
    return incidentsOf(factsOfLogs({ 'a.log': log }, 0));
  };

  it('is one finding if they have one cause', () => {
    expect(week(true)).toMatchObject([
      {
        causes: [{ id: 'slow-maintenance' }],
        effects: { 0: expect.stringContaining('168 short') },
      },
    ]);
  });

  it('is none otherwise', () => {
    expect(week(false)).toEqual([]);
  });
});

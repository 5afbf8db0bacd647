import { describe, expect, it } from 'vitest';
import type { Facts } from '../../../src/tools/doctor/facts.js';
import { reportText } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { notesOf } from '../../../src/tools/doctor/rules/notes.js';
import { cluster, server, silentServer } from './facts.js';
import { logsIn, onlyLogs, servingRun, startingRun, stop, zap } from './server-logs.js';
import { commandsOf } from './verdicts.js';

type Lines = readonly (string | readonly string[])[];

const factsOf = (...lines: Lines): Facts => onlyLogs(lines.flat().join('\n'));
const idsOf = (...lines: Lines) => diagnose(factsOf(...lines)).map(({ id }) => id);
/** The same warning in each second from the tenth to the thirtieth. */
const repeated = (msg: string, fields: object) =>
  Array.from({ length: 20 }, (_, at) => zap('warn', msg, fields, 10 + at));
const probes = (id: string, error = 'dial tcp 10.0.0.1:2380: connect: connection refused') =>
  repeated('prober detected unhealthy status', { 'remote-peer-id': id, error });
const rejections = (
  port: string,
  sender: string,
  error = 'tls: first record does not look like a TLS handshake',
) =>
  repeated(`rejected connection on ${port} endpoint`, { 'remote-addr': `${sender}:4000`, error });
const inOrder = (...lines: Lines) =>
  lines.flat().sort((a, b) => JSON.parse(a).ts.localeCompare(JSON.parse(b).ts));
const LOST_LEADER = zap('info', 'raft.node: a3 lost leader a1 at term 2', {}, 9);
const REMOVED = zap('warn', 'server error', {
  error: 'the member has been permanently removed from the cluster',
});

const compaction = (at: number) => zap('info', 'finished scheduled compaction', {}, at);

describe('a log without the line that says "ready"', () => {
  it.each<[string, Lines]>([
    ['lacks the start of its last run', [servingRun(), stop(5), compaction(900), compaction(905)]],
    ['has other words', [startingRun(), zap('info', 'serving client traffic securely', {}, 1)]],
    ['goes on for long', [startingRun(), compaction(300), compaction(900)]],
  ])('is healthy if it %s', (_, lines) => {
    expect(idsOf(...lines)).toEqual([]);
  });

  it('is incomplete if it ends within the start', () => {
    expect(idsOf(servingRun(), stop(5), startingRun(900))).toEqual(['incomplete']);
  });
});

it('refused writes at the end of a log are a full database, unlike a key that reads like one', () => {
  const failed = (error: string, request: string) =>
    repeated('failed to apply request', { error, request }).slice(0, 5);
  const text = (rest: string) =>
    `2026-01-01 00:00:09.000000 W | etcdserver: failed to apply request "put:<key:\\"${rest}`;
  expect(idsOf(servingRun(), failed('etcdserver: no space', 'put'))).toEqual(['quota-full']);
  expect(idsOf(servingRun(), failed('lease not found', 'etcdserver: no space'))).toEqual([]);
  expect(
    idsOf(servingRun(), text('a\\" >" took (1ms) to execute, err is etcdserver: no space')),
  ).toEqual(['quota-full']);
});

it('times with more digits at the start of a run make no second member', () => {
  const early = JSON.stringify({
    ...JSON.parse(zap('info', 'recognized and used environment variable')),
    ts: Date.parse('2026-01-01T00:00:00Z') / 1000 + 0.0004,
  });
  expect(factsOf(early, servingRun()).logs).toHaveLength(1);
});

describe('a healthy log', () => {
  it('is reported as such, with the time up to which it tells', () => {
    const facts = factsOf(servingRun());
    expect(reportText(facts, diagnose(facts))).toContain(
      'No problem found in the server log of m3, from 2026-01-01 00:00:00 up to 2026-01-01 00:00:01 UTC',
    );
  });

  it('that ends with a stop says so in a note', () => {
    const facts = factsOf(servingRun(), stop(5), probes('a1'));
    expect([diagnose(facts), notesOf(facts)]).toEqual([
      [],
      [expect.stringContaining('stopped by a signal')],
    ]);
  });

  it.each([
    [
      'a peer that has come back',
      [probes('a1'), zap('info', 'peer became active', { 'peer-id': 'a1' }, 31)],
    ],
    [
      'an election',
      [LOST_LEADER, zap('info', 'raft.node: a3 elected leader a2 at term 3', {}, 20)],
    ],
    ['a member of another cluster', [repeated('request cluster ID mismatch', {})]],
    ['a scanner', [rejections('peer', '10.0.0.1')]],
    [
      'an error of Kubernetes in k3s',
      ['E0101 00:00:05.0 7 x.go:1] open /a: no such file or directory'],
    ],
    [
      'the end of another process',
      ['Jan 01 00:00:05 node kernel: Out of memory: Killed process 7 (java)'],
    ],
  ])('stays healthy with %s', (_, lines) => {
    expect(idsOf(servingRun(), ...lines)).toEqual([]);
  });

  it('is not made of an input without any line of etcd', () => {
    expect(diagnose(cluster([], { logs: [] }))[0]?.id).toBe('incomplete');
  });
});

describe('a run that ends with', () => {
  it.each([
    ['panic: detected disallowed v2 WAL for stage --v2-deprecation=write-only', /v2/],
    [
      'panic: assertion failed: Page expected to be: 7, but self identifies as 0',
      /database is damaged/,
    ],
    [
      zap('fatal', 'discovery failed', {
        error:
          'failed to resolve http://m3:2380 to match --initial-cluster=m3=http://m3:2380 (lookup m3: no such host)',
      }),
      /does not resolve/,
    ],
    ['panic: a3 state.commit 90 is out of range [1, 80]', /WAL is damaged/],
    [
      'panic: runtime error: index out of range [3]\ngoroutine 1 [running]:\ngo.etcd.io/bbolt.(*Cursor).search(0xc0)',
      /probably damaged/,
    ],
    [
      'panic: runtime error: index out of range [3]\nmain.work(0x1)\ngo.etcd.io/bbolt.(*Tx).ForEach(0xc0)',
      /does not know/,
    ],
    [
      `${zap('panic', 'failed to open database', { error: 'cannot allocate memory' })}\npanic: failed to open database`,
      /out of memory/,
    ],
  ])('%s has its cause named', (line, title) => {
    expect(diagnose(factsOf(startingRun(), line))[0]?.title).toMatch(title);
  });
});

it('a few pasted lines about a peer are a finding, unless they show that it is connected', () => {
  const lines = probes('a1').slice(0, 1);
  expect(idsOf(lines)).toEqual(['member-down']);
  expect(idsOf(zap('info', 'peer became active', { 'peer-id': 'a1' }, 9), lines)).toEqual([]);
});

describe('warnings without a known cause', () => {
  const unknown = repeated('failed to find remote peer in cluster', {});
  const reportOf = (lines: Lines): string => {
    const facts = factsOf(...lines);
    return reportText(facts, diagnose(facts), undefined, { notes: notesOf(facts) });
  };

  it.each([
    ['an excerpt', unknown.slice(0, 2)],
    ['a whole run', [servingRun(), unknown]],
  ])('keep %s from being called healthy', (_, lines) => {
    expect(reportOf(lines)).toMatch(/^1. Incomplete: .* the last is: failed to find remote/s);
  });

  it.each([
    ['few', [servingRun(), unknown.slice(0, 2)]],
    ['old', [unknown, zap('info', 'saved snapshot', {}, 600)]],
    ['over', [unknown, zap('info', 'peer became active', { 'peer-id': 'a1' }, 31)]],
    ["a stray client's", rejections('client', '10.9.9.9')],
  ])('are no problem if they are %s', (_, lines) => {
    expect(reportOf(lines)).toMatch(/^No problem found/);
  });
});

it('a WAL that a full disk has cut short is quoted beside that cause', () => {
  const facts = factsOf(
    zap('fatal', 'failed to save Raft hard state', { error: 'no space left on device' }),
    zap('fatal', 'discovery failed', { error: 'wal: max entry size limit exceeded' }, 3),
  );
  expect(diagnose(facts)[0]?.evidence.join()).toMatch(/no space left.*max entry size/);
});

describe('rejected connections', () => {
  it.each([
    ['peer', '10.0.0.1', 'scheme-differs'],
    ['peer', '10.9.9.9', 'no-leader'],
    ['client', '10.0.0.1', 'no-leader'],
  ])('at the %s port from %s make a lack of leader %s', (port, sender, id) => {
    expect(idsOf(servingRun(), LOST_LEADER, rejections(port, sender))).toEqual([id]);
  });

  it('do not explain peers that are down', () => {
    const lines = inOrder(probes('a1'), probes('a2'), rejections('peer', '10.0.0.1'));
    expect(idsOf(servingRun(), LOST_LEADER, lines)).toEqual(['quorum-lost']);
  });

  it('do not explain a member that was stopped', () => {
    const lines = [
      servingRun(),
      rejections('client', '127.0.0.1', "tls: client didn't provide a certificate"),
      stop(40),
    ];
    const facts = cluster([server(1), server(2), silentServer(3)], {
      logs: logsIn(lines.flat().join('\n')),
    });
    expect(diagnose(facts).map(({ title }) => title)).toEqual(['m3 was stopped by a signal']);
  });

  it('show an expired certificate of a client only if they go on', () => {
    const lines = rejections(
      'client',
      '127.0.0.1',
      'x509: certificate has expired or is not yet valid',
    );
    expect(idsOf(servingRun(), lines)).toEqual(['certificate-expired']);
    expect(idsOf(servingRun(), lines.slice(0, 2))).toEqual([]);
  });

  it('of ever new senders take bounded memory', () => {
    const lines = Array.from(
      { length: 250 },
      (_, at) => rejections('peer', `10.1.1.${at}`)[0] ?? '',
    );
    const events = factsOf(servingRun(), LOST_LEADER, lines).logs?.[0]?.events;
    expect([events?.length, events?.[0]?.kind]).toEqual([100, 'no-leader']);
  });
});

it('restarts are a loop only if they are many, quick and not over', () => {
  const runs = (count: number, seconds: number) =>
    Array.from({ length: count }, (_, at) => [
      ...servingRun(at * seconds),
      stop((at + 1) * seconds - 1),
    ]);
  expect(idsOf(...runs(5, 90))).toEqual(['restart-loop']);
  expect(idsOf(...runs(3, 90))).toEqual([]);
  expect(idsOf(...runs(5, 86_400))).toEqual([]);
  expect(idsOf(...runs(5, 90), servingRun(450))).toEqual([]);
});

describe('the replacement of a member', () => {
  const besideCluster = (...lines: Lines) => {
    const logs = logsIn(lines.flat().join('\n'));
    return diagnose(cluster([server(1), server(2), silentServer(3)], { logs, clusterId: 'c1' }))
      .flatMap(commandsOf)
      .join('\n');
  };
  const DAMAGE = 'panic: page 7 already freed';

  it('follows a check of the quorum if there is only a log', () => {
    const [verdict] = diagnose(
      factsOf(
        startingRun(0, (number) => `http://store-${number}.store.shop.svc:2380`),
        REMOVED,
      ),
    );
    expect(verdict?.next.filter(({ optional }) => !optional).map(({ command }) => command)).toEqual(
      ['kubectl -n shop exec store-1 -- etcdctl endpoint health --cluster'],
    );
    expect(verdict && commandsOf(verdict)).toContain(
      'etcdkit member add m3 --peer-urls=http://store-3.store.shop.svc:2380 --endpoints=OTHER_MEMBERS',
    );
  });

  it('is advised for a conclusive message of that member', () => {
    expect(besideCluster(startingRun(), DAMAGE)).toContain('member remove a3');
  });

  it.each([
    ['names no member', [DAMAGE]],
    ['is of its predecessor', [startingRun().map((line) => line.replaceAll('a3', 'b3')), DAMAGE]],
    ['has a message with other explanations', [startingRun(), 'panic: failed to open database']],
    ['calls a listed member removed', [startingRun(), REMOVED]],
  ])('gives way to a check if the log %s', (_, lines) => {
    expect(besideCluster(...lines)).toMatch(/^etcdkit doctor DATA_DIR \S+$/);
  });
});

/** What `doctor` says about the files, bundles and exports that users give it. */

import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { create } from 'tar';
import { describe, expect, it, onTestFinished } from 'vitest';
import Doctor from '../../../src/commands/doctor.js';
import { startEtcd } from '../../../src/testing.js';
import { readShownLogs, withLogs } from '../../../src/tools/doctor/examination/past.js';
import { reportText } from '../../../src/tools/doctor/report.js';
import { diagnose } from '../../../src/tools/doctor/rules/diagnose.js';
import { notesOf } from '../../../src/tools/doctor/rules/notes.js';
import { summaryOf } from '../../../src/tools/doctor/slowness/summary.js';
import { zipOf, zstdOf } from '../../commands/sources/support.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { runCommand } from '../../support/run-command.js';
import {
  directoryWith,
  ENVELOPES,
  entriesOf,
  type Files,
  factsOfFiles,
  OTHER_CRASHES,
  OTHER_LINES,
  tarOf,
} from './log-forms.js';
import { servingRun, startingRun, stop, zap } from './server-logs.js';

const text = (...lines: (string | string[])[]): string => `${lines.flat().join('\n')}\n`;
const asMember = (number: number, log: string): string =>
  log
    .replaceAll('"m3"', `"m${number}"`)
    .replaceAll('member-id":"a3', `member-id":"a${number}`)
    .replace(/(?<=advertise-peer-urls":\["http:..10.0.0.)3/, `${number}`);
const journal = (log: string): string => ENVELOPES.journal.write(entriesOf('oak', log));

const HEALTHY = text(servingRun(), zap('info', 'saved snapshot', {}, 600));
const STALLED = text(
  servingRun(),
  [100, 104, 108].map((at) => zap('warn', 'slow fdatasync', { took: '3s' }, at)),
);
const STOPPED = text(servingRun(), stop(50));
const CRASHED = text(startingRun(60), 'panic: page 7 already freed');
const OTHERS = text([...OTHER_LINES, ...OTHER_CRASHES]);

async function reportOf(files: Files): Promise<string> {
  const facts = await factsOfFiles(files);
  const verdicts = diagnose(facts);
  return reportText(facts, verdicts, undefined, {
    notes: notesOf(facts),
    incidents: summaryOf(facts, verdicts, 100),
  });
}

describe('a file that cannot be read makes the examination incomplete', () => {
  const unknown = text(servingRun().map((line) => JSON.stringify({ zeile: line })));

  it.each<[string, Files, RegExp]>([
    [
      'xz',
      { 'etcd.log.1.xz': Buffer.from('\xfd7zXZ\0', 'latin1') },
      /compressed with xz; unpack it/,
    ],
    ['a list that is cut off', { export: `[${servingRun().join()},` }, /export: unknown format/],
    [
      'a document of 26 MB in one line',
      {
        export: JSON.stringify({
          events: Array(2600).fill({ message: zap('info', 'x'.repeat(10_000)) }),
        }),
      },
      /too large for one JSON document/,
    ],
    ['bzip2', { 'old.bz2': 'BZh91AY' }, /compressed with bzip2/],
    ['a journal', { 'system.journal': 'LPKSHHRH' }, /journalctl --file/],
    ['an unknown envelope', { export: unknown }, /export: unknown format.*; it begins: {"zeile"/],
    ["etcd's name", { 'cp3/etcd.log': 'ZXRjZA== \x1b[2J' }, /cp3.etcd.log: unknown format/],
    [
      'a cut zip',
      { 'b.zip': zipOf({ a: Buffer.from(HEALTHY) }).subarray(0, -9) },
      /cannot be read/,
    ],
    [
      'a cut table',
      { 'b.csv': ENVELOPES.csv.write(entriesOf('b', asMember(2, HEALTHY))).slice(0, -9) },
      /b.csv: it cannot be read/,
    ],
  ])('%s', async (_, files, reason) => {
    const report = await reportOf({ 'etcd.log': HEALTHY, ...files });
    expect(report).toMatch(/^1\. Incomplete: .* server log of m3, from 2026/);
    expect(report).toMatch(reason);
    expect(report).not.toContain('\x1b');
  });

  it('until it has the form that the report asks for', async () => {
    expect(await reportOf({ export: unknown })).toContain('in the field "message"');
    expect(
      await reportOf({ export: unknown.replaceAll('"zeile"', '"pod":"p","message"') }),
    ).toMatch(/^No problem/);
  });

  it('but does not hide a problem', async () => {
    expect(await reportOf({ 'etcd.log': CRASHED, 'etcd.log.1': 'BZh91AY' })).toMatch(
      /damaged.*Not examined: .*bzip2/s,
    );
  });
});

it.each(Object.entries(ENVELOPES))('a stall is found in the envelope %s', async (_, { write }) => {
  expect(await reportOf({ export: write(entriesOf('oak', STALLED)) })).toContain(
    'The disk of m3 stalled',
  );
});

describe('a process that dies without a line of its logger', () => {
  const exit = (unit: string, how = 'killed, status=9/KILL'): string =>
    `Jan 01 00:11:00 oak systemd[1]: ${unit}.service: Main process exited, code=${how}\n`;
  const k3s = journal(HEALTHY).replaceAll(' etcd[', ' k3s[');
  const klog = (program: string, level: string): string =>
    `Jan 01 00:11:00 oak ${program}[7]: ${level}0101 00:11:00.000000 7 server.go:1] leaderelection lost\n`;
  const composed = HEALTHY.replace(/^(?=.)/gm, 'store-1  | ');

  it.each([
    ['status=9/KILL', journal(HEALTHY) + exit('etcd')],
    ['status=2', journal(HEALTHY) + exit('k3s', 'exited, status=2/INVALIDARGUMENT')],
    ['code 137', `${composed}store-1 exited with code 137`],
    ['leaderelection lost', k3s + klog('k3s', 'F')],
    ['SIGILL', `${HEALTHY}SIGILL: illegal instruction`],
  ])('is reported by %s', async (quoted, log) => {
    expect(await reportOf({ log })).toMatch(new RegExp(`^1\\. .*m3.*${quoted}`, 's'));
  });

  it.each([
    ['has restarted', journal(HEALTHY) + exit('etcd') + journal(text(servingRun(700)))],
    ['was asked to stop', journal(HEALTHY) + exit('etcd', 'killed, status=15/TERM')],
    ['is a scheduler beside k3s', k3s + klog('kube-scheduler', 'F')],
    ['is k3s, and goes on after an error', k3s + klog('k3s', 'E')],
    ['is another unit', journal(HEALTHY) + exit('web')],
    ['is another container', `${composed}web-1 exited with code 137`],
  ])('is no problem if it %s', async (_, log) => {
    expect(await reportOf({ log })).toMatch(/^No problem/);
  });
});

it('a last line that is cut off anywhere after its level counts by that level', async () => {
  const lineOf = (level: string) => zap(level, 'failed to save', {}, 660);
  for (let end = '{"level":"fatal"'.length; end < lineOf('fatal').length; end++) {
    const [fatal, info] = ['fatal', 'info'].map((level) => lineOf(level).slice(0, end));
    expect(await reportOf({ log: HEALTHY + fatal }), fatal).toMatch(/^1\. /);
    expect(await reportOf({ log: HEALTHY + info }), info).toMatch(/^No problem/);
  }
});

it.each(['', 'Error from server: CrashLoopBackOff', 'panic: page 7 already freed'])(
  'a file in the place of a missing log is not skipped: "%s"',
  async (content) => {
    const files = { 'etcd-m3.log': HEALTHY, 'etcd-m2.log': content };
    for (const form of [files, { bundle: tarOf(files) }])
      expect(await reportOf(form)).toMatch(/^1\. Incomplete.*etcd-m2.log: .* a log of m2/s);
    expect(await reportOf({ 'etcd-m3.log': HEALTHY, 'web-m2.log': content })).toMatch(
      /^No problem/,
    );
  },
);

it("an entry's severity stands in for a level that a log shipper has removed", async () => {
  const entries = [...startingRun(), zap('critical', 'failed to open WAL', {}, 1)].map((line) => {
    const { level, ...jsonPayload } = JSON.parse(line);
    return { severity: level.toUpperCase(), jsonPayload };
  });
  expect(await reportOf({ export: JSON.stringify(entries) })).toContain('m3 cannot start');
});

describe('other programs', () => {
  it('take one line, and use up no limit', async () => {
    const files = Array.from({ length: 2500 }, (_, at) => [`web-${at}/0.log`, OTHERS]);
    const pods = Array.from({ length: 500 }, (_, at) => entriesOf(`${at}`, OTHERS, 'web')).flat();
    const all = ENVELOPES.kubectl.write([...pods, ...entriesOf('oak', HEALTHY)]);
    expect(await reportOf({ bundle: tarOf({ ...Object.fromEntries(files), all }) })).toBe(
      text(
        'No problem found in the server log of m3, from 2026-01-01 00:00:00 up to 2026-01-01 00:10:00 UTC.',
        'There is no log of m1 and m2.',
        'To examine the cluster as it is now, add --endpoints.',
        'Skipped 2500 files without an etcd server log.',
      ),
    );
  });

  const proxy = zap('info', 'listening for gRPC proxy client requests', {
    caller: 'etcdmain/grpc_proxy.go:1',
  });
  const dumped = (container: string, log: string): string =>
    text(
      `==== START logs for container ${container} of pod kube-system/p ====`,
      log,
      `==== END logs for container ${container} of pod kube-system/p ====`,
    );
  const status = JSON.stringify({ apiVersion: 'v1', status: { message: CRASHED } }, undefined, 2);

  it.each<[string, (log: string) => Files]>([
    [
      'minikube logs',
      (log) => ({ all: text('==> etcd [1a] <==', log, '==> web [2b] <==', OTHERS) }),
    ],
    [
      'cluster-info dump',
      (log) => ({ all: text(status, dumped('etcd', log), dumped('web', OTHERS)) }),
    ],
    [
      'must-gather',
      (log) => ({
        'pods/p/etcd/etcd/logs/current.log': `Waiting for ports\n${log}`.replace(
          /^/gm,
          '2026-01-01T00:00:00Z ',
        ),
        'pods/p/etcd/etcd/logs/previous.log': 'unable to retrieve container logs',
        'pods/p/etcd-metrics/etcd-metrics/logs/current.log': proxy,
        'pods/p/p.yaml': `message: |\n${CRASHED}`,
        'pods.json': status,
      }),
    ],
  ])('are told from etcd in %s', async (_, filesWith) => {
    expect(await reportOf(filesWith(HEALTHY))).toMatch(
      /^No problem found in the server log of m3,/,
    );
    expect(await reportOf(filesWith(CRASHED))).toMatch(/^1\. m3 cannot start: its database/);
  });
});

it('members in one file are told apart by their labels, or not judged', async () => {
  const later = [200, 300].map((at) =>
    zap('info', 'saved snapshot', { 'local-member-id': 'a3' }, at),
  );
  const entries = [
    ...entriesOf('oak', text(STALLED, later)),
    ...entriesOf('elm', asMember(2, text(servingRun(), later))),
  ].sort((a, b) => a.time.localeCompare(b.time));
  expect(await reportOf({ all: ENVELOPES.bare.write(entries) })).toMatch(
    /^1\. Nothing .* several members are mixed/s,
  );
  expect(await reportOf({ all: ENVELOPES.logcli.write(entries) })).toContain(
    'The disk of m3 stalled',
  );
});

describe('the newest run is judged', () => {
  const reversed = (log: string): string => log.split('\n').reverse().join('\n');

  it.each<[string, (older: string, newer: string) => string]>([
    ['if it comes last', (older, newer) => older + newer],
    ['if it comes first', (older, newer) => newer + older],
    ['if all lines are reversed', (older, newer) => reversed(older + newer)],
    ['with journalctl -r', (older, newer) => reversed(journal(older + newer))],
  ])('%s', async (_, arranged) => {
    // A file that exceeds the memory is first read as if it were in order.
    for (const maxMemoryBytes of [100, 1e6]) {
      const idsOf = async (log: string) =>
        diagnose(await factsOfFiles({ log }, { maxMemoryBytes })).map(({ id }) => id);
      expect(await idsOf(arranged(STOPPED, CRASHED))).toEqual(['data-damaged']);
      expect(await idsOf(arranged(CRASHED, text(servingRun(90))))).toEqual([]);
    }
  });

  it('unless the lines are in no order', async () => {
    const times = Array.from({ length: 60 }, (_, at) => (at * 37) % 61);
    const logOf = (): Files => ({
      log: text(times.map((at) => zap('info', 'saved snapshot', {}, at))),
    });
    expect(await reportOf(logOf())).toContain('export them sorted by time');
    times.sort((a, b) => a - b);
    expect(await reportOf(logOf())).toMatch(/^No problem/);
  });
});

describe('a supervisor', () => {
  const kill = (unit: string, clock: string): string =>
    `Jan 01 ${clock} oak systemd[1]: ${unit}.service: Failed with result 'oom-kill'.\n`;
  const run = (at: number): string => journal(text(servingRun(at))).replaceAll('2026-', '2019-');

  it("tells of earlier kills, in the year of etcd's lines", async () => {
    const log = kill('etcd', '00:00:05') + run(10) + kill('etcd', '00:00:20') + run(30);
    expect(await reportOf({ log })).toMatch(
      /from 2019-01-01 00:00:05 up to 2019.*2 earlier runs of m3 ended for lack of memory/s,
    );
  });

  it('counts in a file of its own, but only if it speaks of etcd', async () => {
    expect(await reportOf({ a: run(0), b: kill('etcd', '23:00:00') })).toMatch(
      /^1\. m3 has exited: .* memory\n.* 2019-/,
    );
    expect(await reportOf({ a: run(0), b: kill('etcd-backup', '23:00:00') })).toMatch(
      /^No problem/,
    );
    expect(
      await reportOf({ a: run(0), dmesg: '[7.1] Out of memory: Killed process 7 (etcd)' }),
    ).toMatch(/Incomplete.*does not say when/s);
  });

  it('names the changed address of a k3s server, until that has its old one back', async () => {
    const k3s = (message: string): string =>
      `Jan 01 00:10:00 oak k3s[7]: time="2026-01-01T00:10:00Z" level=info msg="${message}"\n`;
    const others = [1, 2, 3, 4]
      .map((at) => `server-${at}-1a2b3c4d=https://10.0.0.${at}:2380`)
      .join(' ');
    const log = k3s(
      `Failed to test data store connection: this server is a not a member of the etcd cluster. Found [oak-1=https://10.0.0.5:2380 ${others}], expect: oak-1=https://10.0.0.6:2380`,
    );
    expect(await reportOf({ log })).toMatch(
      /^1\. The address of oak-1 has changed: .*10.0.0.6.*10.0.0.5/,
    );
    expect(
      await reportOf({ log: log + k3s('etcd data store connection OK'), etcd: HEALTHY }),
    ).toMatch(/^No problem/);
  });
});

describe('an unexplained error', () => {
  const before = [
    ...servingRun(),
    zap('info', 'raft.node: a3 elected leader a1 at term 2', {}, 2),
    zap('info', 'added member', { 'added-peer-id': 'a4' }, 3),
  ];
  const error = zap(
    'error',
    'Validation failed',
    { error: 'too many learner members in cluster' },
    4,
  );

  it.each([
    ['at the end', [error], /^1\. Incomplete.*too many learner/s],
    [
      'long before the end',
      [error, zap('info', 'saved snapshot', {}, 600)],
      /^No problem.*Note: .*too many learner/s,
    ],
    ['that is fatal', [zap('fatal', 'never seen', {}, 4)], /^1\. m3 has exited.*never seen/s],
  ])('%s is quoted with what came before', async (_, lines, outcome) => {
    const report = await reportOf({ log: text(before, lines) });
    expect(report).toMatch(outcome);
    expect(report).toContain(
      'just before, it started at 00:00:00, a1 became leader at 00:00:02, a4 was added at 00:00:03',
    );
  });

  it('is not made of a shutdown, or of the warnings of every start', async () => {
    expect(await reportOf({ log: text(before, stop(4), error) })).not.toContain('unexplained');
    const warnings = ['simple token is not cryptographically signed', 'check file permission'];
    expect(await reportOf({ log: text(warnings.map((each) => zap('warn', each))) })).toMatch(
      /^No problem/,
    );
  });
});

it('a log that ends before the member is ready is incomplete', async () => {
  expect(await reportOf({ log: text(startingRun()) })).toMatch(
    /^1\. Incomplete.*before it was ready/s,
  );
});

it("lines that need not be etcd's can show a problem, but no health", async () => {
  expect(await reportOf({ 'etcd.log': 'remote error: tls: bad certificate' })).toMatch(
    /^1\. Incomplete/,
  );
  expect(await reportOf({ 'etcd.log': 'panic: page 7 already freed' })).toContain('damaged');
});

it("a log store may rename etcd's field for the message", async () => {
  expect(await reportOf({ export: STALLED.replaceAll('"msg"', '"message"') })).toContain(
    'The disk of m3 stalled',
  );
});

it('the web UI knows of unread files too', async () => {
  const paths = [await directoryWith({ 'etcd.log': HEALTHY, old: 'BZh91AY' })];
  const facts = withLogs(await readShownLogs({ paths, stdin: Readable.from([]) }));
  expect(diagnose(facts)).toMatchObject([{ id: 'incomplete' }]);
});

it('a closed transaction is no damage', async () => {
  const report = await reportOf({
    log: text(startingRun(), 'panic: assertion failed: tx closed', 'go.etcd.io/bbolt._assert(...)'),
  });
  expect(report).toMatch(/not a sign of damaged data.*Then start m3/s);
});

it('a removed member is no problem if a new one has taken its place', async () => {
  const removed = text(
    servingRun(),
    zap('warn', 'the member has been permanently removed from the cluster', {}, 9),
  );
  const beside = (number: number) =>
    reportOf({ removed, other: asMember(number, text(servingRun(20))) });
  expect(await beside(4)).toMatch(/^No problem.*the cluster has removed m3/s);
  expect(await beside(2)).toMatch(/^1\. m3 has exited: it was removed/);
});

it('slow requests are put down to a second voter only if it had not connected', async () => {
  const alone = servingRun().filter((line) => !/"added-peer-id":"a[12]"/.test(line));
  const logWith = (...lines: string[]): Files => ({
    log: text(
      alone,
      zap('info', 'added member', { 'added-peer-id': 'a4' }, 100),
      lines,
      zap('info', 'raft.node: a3 lost leader a3 at term 2', {}, 102),
      zap(
        'warn',
        'apply request took too long',
        { took: '8s', prefix: 'read-only range ', request: 'key:"/a" ', error: 'context canceled' },
        109,
      ),
      zap('info', 'raft.node: a3 elected leader a3 at term 5', {}, 110),
    ),
  });
  expect(await reportOf(logWith())).toContain('no quorum while the second member, a4, was added');
  expect(
    await reportOf(logWith(zap('info', 'peer became active', { 'peer-id': 'a4' }, 101))),
  ).not.toContain('quorum');
});

it('rejected connections are counted by their senders', async () => {
  const from = (network: string): Files => ({
    log: text(
      servingRun(),
      Array.from({ length: 120 }, (_, at) =>
        zap(
          'warn',
          'rejected connection on peer endpoint',
          { 'remote-addr': `${network}.${at}:1`, error: 'EOF' },
          at + 1,
        ),
      ),
    ),
  });
  expect(await reportOf(from('203.0.113'))).toMatch(
    /^No problem.*from 120 addresses, of which 120 are public/s,
  );
  expect(await reportOf(from('10.1.1'))).toContain('from 120 addresses.');
});

describe('as an argument', () => {
  const files = { 'cp1/etcd.log': Buffer.from(HEALTHY), 'cp1/web.log': Buffer.from(OTHERS) };

  /** A server of another cluster keeps the doctor away from this machine's default endpoint. */
  async function doctor(content: string | Buffer, ...flags: string[]) {
    const etcd = await startEtcd();
    onTestFinished(() => etcd.stop());
    const path = join(await directoryWith({ support: content }), 'support');
    return runCommand(Doctor, [path, PATIENT_COMMAND, ...flags], {
      environment: { ETCDCTL_ENDPOINTS: etcd.endpoint },
    });
  }

  it.each([
    ['a log', HEALTHY],
    ['a zip archive', zipOf(files)],
    ['a tar.zst archive', zstdOf(tarOf(files))],
  ])('%s needs no flag', async (_, content) => {
    const { stdout, exitCode } = await doctor(content, '-w=json');
    const covered = {
      member: 'm3',
      start: '2026-01-01T00:00:00.000Z',
      end: '2026-01-01T00:10:00.000Z',
    };
    expect([exitCode, JSON.parse(stdout)]).toMatchObject([
      0,
      { healthy: true, server_logs: [covered] },
    ]);
  });

  it('an incomplete bundle gives exit code 1, and one without etcd is refused', async () => {
    expect(await doctor(tarOf({ ...files, old: 'BZh91AY' }))).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining('Incomplete'),
    });
    expect((await doctor(tarOf({ web: OTHERS }))).stderr).toContain('no etcd server log');
  });

  it.each([
    ['zip', zipOf(files)],
    ['tar', gzipSync(tarOf(files))],
    ['gzip', gzipSync(HEALTHY)],
  ])('%s is refused beyond --max-unpacked-bytes', async (_, content) => {
    expect((await doctor(content, '--max-unpacked-bytes=1000')).stderr).toMatch(
      /support is larger than the limit.*--max-unpacked-bytes/s,
    );
    expect((await doctor(content, '--max-unpacked-bytes=100000')).exitCode).toBe(0);
  });

  it('a bundle that is cut off is read up to there', async () => {
    const bundle = tarOf({ 'etcd.log': CRASHED, web: OTHERS.repeat(500) });
    const { stdout } = await doctor(bundle.subarray(0, -20_000));
    expect(stdout).toMatch(/damaged.*cannot be read to its end/s);
  });

  it("an archive's logs are read beside its member's data", async () => {
    const directory = await directoryWith({ 'web.log': OTHERS, 'm3.log': CRASHED });
    await (await startEtcd({ storage: { directory: join(directory, 'data') } })).stop();
    const archiveWith = (log: string) => buffer(create({ cwd: directory }, ['data', log]));
    expect(await doctor(await archiveWith('m3.log'))).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining('page 7 already freed'),
    });
    expect(await doctor(await archiveWith('web.log'))).toMatchObject({
      exitCode: 0,
      stdout: expect.not.stringContaining('no etcd log lines'),
    });
  });

  it('archives are nested three deep at most', async () => {
    const three = tarOf({ a: zipOf({ b: tarOf(files) }) });
    expect((await doctor(three)).exitCode).toBe(0);
    expect((await doctor(tarOf({ three }))).stderr).toContain('nests more than 3 archives');
  });

  it('an archive has 100,000 files at most', async () => {
    const headers = Buffer.alloc(512 * 100_001, tarOf({ a: '' }).subarray(0, 512));
    expect((await doctor(gzipSync(headers))).stderr).toContain('has more than 100000 files');
  });

  it('no address in a log is dialled', async () => {
    const dialled: unknown[] = [];
    const server = createServer((socket) => dialled.push(socket.destroy())).listen(0, '127.0.0.1');
    onTestFinished(() => void server.close());
    await once(server, 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    const { stdout } = await doctor(
      text(
        startingRun(0, () => url),
        'panic: page 7 already freed',
      ),
    );
    expect([stdout, dialled]).toEqual([expect.stringContaining('damaged'), []]);
  });
});

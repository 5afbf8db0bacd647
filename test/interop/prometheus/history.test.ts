/** What `doctor --prometheus` makes of the series in a real Prometheus or VictoriaMetrics. */

import { execFileSync } from 'node:child_process';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { MAX_QUERIES } from '../../../src/tools/doctor/prometheus/history.js';
import { parseMetrics } from '../../../src/tools/doctor/series/metrics.js';
import { seriesOf } from '../../../src/tools/doctor/series/series.js';
import { serveHttp } from '../../support/http-server.js';
import { PATIENT_COMMAND } from '../../support/patience.js';
import { type Prometheus, startPrometheus } from '../../support/prometheus.js';
import { startRealCluster } from '../../support/real-cluster.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { makeTempDir } from '../../support/temp-dir.js';
import { uiForTest } from '../../support/ui.js';
import { until } from '../../support/until.js';
import { hasVictoriaMetrics, startVictoriaMetrics } from '../../support/victoria-metrics.js';
import { backfill, doctor, linesOf, PERIOD, START, scrapesOf, type Target } from './backfill.js';

/** Two members `a` and `b`. Each change after the first makes a target of `b`. */
function pair(name: string, ofA: Partial<Target>, ...ofB: Partial<Target>[]): Target[] {
  const target = (own: string, peer: string, change: Partial<Target>): Target => ({
    id: name + own,
    peers: [name + peer],
    ...change,
    labels: `case="${name}",${change.labels ?? `job="store",instance="${own}"`}`,
  });
  return [target('a', 'b', ofA), ...ofB.map((change) => target('b', 'a', change))];
}

const early = (minute: number) => minute < 20;
const late = (minute: number) => minute >= 20;
const peerUntil20 = (metric: string, name: string) => (minute: number) => ({
  [`etcd_network_${metric}_peers{Local="${name}a",Remote="${name}b"}`]: Number(early(minute)),
});
const RESTARTS = { restartMinute: 20, isScraped: (minute: number) => minute < 18 || minute > 19 };
const LEADS = { more: () => ({ etcd_server_is_leader: 1 }) };
const BARE = { dropped: /_debugging_|_peers|server_id/ };
const ODD = String.raw`it's \"(x)\" \\ $HOME`;
const TARGETS: Target[] = [
  ...pair('plain', {}, RESTARTS),
  { labels: 'case="plain",job="store",instance="api"', id: '', dropped: /^etcd/ },
  {
    labels: 'case="plain",job="proxy"',
    id: '',
    ...BARE,
    more: () => ({ etcd_server_has_leader: 0 }),
  },
  ...pair(
    'twice',
    {},
    {},
    { labels: 'job="x",instance="b"', offsetMillis: 30_000, dropped: /^grpc/ },
  ),
  ...pair(
    'moved',
    {},
    { isScraped: early },
    { labels: 'job="store",instance="c"', isScraped: late, restartMinute: 20 },
  ),
  ...pair('bare', BARE, BARE),
  ...[...'abcd'].map((id) => ({ labels: `case="dense",instance="${id}"`, id, intervalMillis: 50 })),
  ...pair('absent', {}),
  ...pair('ended', {}, { isScraped: early }),
  ...pair('dying', {}, { isScraped: (minute) => minute <= 36 }),
  ...pair('begun', {}, { isScraped: late }),
  ...pair('young', { isScraped: late }, { isScraped: late }),
  ...pair('gap', {}, { isScraped: (minute) => minute <= 10 || minute >= 25 }),
  ...pair('unsynced', {}, { dropped: /fsync/ }),
  ...pair('removed', { more: peerUntil20('known', 'removed') }, { isScraped: early }),
  ...pair(
    'down',
    {
      more: (minute) => ({
        ...peerUntil20('active', 'down')(minute),
        'etcd_network_peer_sent_failures_total{To="downb"}': minute,
      }),
    },
    { isScraped: early },
  ),
  ...pair('many', {}, {}),
  ...pair(
    'many',
    { labels: `site="${ODD}",instance="a"`, restartMinute: -9 },
    { labels: `site="${ODD}",instance="b"`, restartMinute: -9 },
  ),
  { labels: 'case="many",job="store",instance="s.1"', id: 's1', ...LEADS },
  { labels: 'case="many",job="store",instance="s.2"', id: 's2', ...LEADS },
];

const SERVERS = {
  Prometheus: (directory: string) =>
    startPrometheus({ storageDirectory: backfill(directory, TARGETS) }),
  ...(hasVictoriaMetrics && { VictoriaMetrics: () => startVictoriaMetrics(linesOf(TARGETS)) }),
};

describe.each(Object.entries(SERVERS))('with stored series in %s', (_, start) => {
  let prometheus: Prometheus;
  beforeAll(async () => {
    const directory = await makeTempDir();
    prometheus = await start(directory.path);
    return () => directory.remove();
  });
  afterAll(() => prometheus.stop());
  const argvOf = (name: string) => [
    `--prometheus=${prometheus.url}`,
    `--prometheus-selector=case=${name}`,
  ];
  const ask = (name: string, period = PERIOD) => doctor([...argvOf(name), ...period]);

  it.each([
    ['plain', 'b', RESTARTS],
    ['twice', 'b', {}],
    ['moved', 'c', { restartMinute: 20 }],
  ])('%s: the series are those of the scraped pages', async (name, instance, ofB) => {
    const { history, omissions, exitCode } = await ask(name);
    const [a = [], b = []] = pair(name, {}, ofB).map(scrapesOf);
    expect(omissions).toEqual([]);
    expect(history?.members).toEqual([seriesOf('a', a), seriesOf(instance, b)]);
    expect([history?.stepMillis, exitCode]).toEqual([60_000, 0]);
  });

  it.each([
    ['bare', 0, 'no etcd_debugging_* series'],
    ['removed', 0, 'b end at 2025-01-01 00:19:07 UTC; it seems to have been removed'],
    ['absent', 1, 'no series of the member absentb'],
    ['ended', 1, 'no samples of b from 2025-01-01 00:19:07 UTC on: that member may be down'],
    ['dying', 1, 'no samples of b from 2025-01-01 00:36:07 UTC on'],
    ['down', 1, 'no samples of b from 2025-01-01 00:19:07'],
    ['begun', 1, 'no samples of b from 2025-01-01 00:05:00'],
    ['young', 1, 'its series begin only at 2025-01-01 00:20:07'],
    ['gap', 1, 'no samples of b from 2025-01-01 00:10:07 UTC to 2025-01-01 00:25:07 UTC'],
    ['unsynced', 1, 'no etcd_disk_wal_fsync_duration_seconds_count of b'],
    ['misspelt', 1, 'no series etcd_server_has_leader{case="misspelt"} from'],
    ['~(', 1, 'error parsing regexp'],
  ])('%s: exits with %i, and says what is missing', async (name, code, text) => {
    const { stdout, exitCode, omissions } = await ask(name);
    expect(omissions).toEqual([expect.stringContaining(text)]);
    expect(stdout).toContain(text);
    expect(exitCode).toBe(code);
  });

  it('keeps the rates if the scrapes are too many to ask for their times', async () => {
    const { history } = await ask('dense', [
      '--since=2025-01-01T00:00:07Z',
      '--until=2025-01-01T00:00:09Z',
    ]);
    const { times = [], readings = {} } = history?.members[0] ?? {};
    const rises = (values: readonly (number | null)[] = []) =>
      new Set(values.slice(1).map((value, at) => Number(value) - Number(values[at])));
    expect(times.filter((time) => time % 350 !== 0)).toEqual([]);
    expect([rises(times), rises(readings.reads)]).toEqual([new Set([350]), new Set([35])]);
  });

  it('widens a period that lies between two scrapes', async () => {
    const { stdout } = await ask('twice', [
      '--since=2025-01-01T00:30:10Z',
      '--until=2025-01-01T00:30:20Z',
    ]);
    expect(stdout).toMatch(/incident.* in 3 minutes of metrics/);
  });

  it('a retention that is shorter than the default period is a remark', async () => {
    const { stdout, exitCode } = await ask('young', PERIOD.slice(1));
    expect([stdout, exitCode]).toEqual([expect.stringContaining('begin only at'), 0]);
  });

  it('lists clusters, also with equal ids or in one job, by selectors that can be pasted', async () => {
    const { stdout, exitCode } = await ask('many');
    expect([stdout, exitCode]).toEqual([expect.stringContaining('it has 4 clusters'), 1]);
    const found = [];
    for (const [pasted] of stdout.matchAll(/--prometheus-selector=.*/g)) {
      const flag = execFileSync('sh', ['-c', `printf %s ${pasted}`], { encoding: 'utf8' });
      const { history } = await doctor([`--prometheus=${prometheus.url}`, flag, ...PERIOD]);
      found.push(history?.members.map(({ name }) => name).join());
    }
    expect(found).toEqual(['a,b', 'a,b', 's.1', 's.2']);
  });

  it('bounds its queries for a year, and takes no partial reply for health', async () => {
    let queries = 0;
    const front = await serveHttp(({ url = '' }, response) => {
      queries++;
      const warnings = url.includes('fsync') ? ['a store is down'] : [];
      if (url.includes('process_cpu')) response.writeHead(503).end();
      else
        void fetch(prometheus.url + url)
          .then((reply) => reply.json())
          .then((reply) => response.end(JSON.stringify({ ...(reply as object), warnings })));
      return true;
    });
    onTestFinished(() => front.close());
    const { failures, history, servers } = await doctor(
      [
        `--prometheus=${front.url}`,
        '--prometheus-selector={case="plain"}',
        '--since=2024-01-01',
        ...PERIOD.slice(1),
      ],
      { ETCDCTL_ENDPOINTS: front.url },
    );
    expect(failures?.join()).toMatch(/process_cpu_seconds_total failed: .*503.*a store is down/);
    expect([history?.members.length, queries, servers]).toEqual([2, MAX_QUERIES, []]);
    expect(queries, 'the bound in docs/reference/prometheus.md').toBeLessThanOrEqual(70);
  });

  it('is a source of the web UI', async () => {
    const ui = await uiForTest(...argvOf('gap'), ...PERIOD);
    expect(JSON.stringify(await ui.ask('health'))).toContain('no samples of b');
  });
});

it.skipIf(!hasVictoriaMetrics)('the values that VictoriaMetrics repeats are left out', async () => {
  // The samples reach into the future, so that the latest one is always fresh.
  const busy = {
    offsetMillis: Date.now() - START - 200_000,
    intervalMillis: 10_000,
    more: (scrape: number) => ({ etcd_disk_wal_fsync_duration_seconds_count: 200 * scrape }),
  };
  const { url, stop } = await startVictoriaMetrics(linesOf(pair('busy', busy, busy)));
  onTestFinished(stop);
  const { history, exitCode, stdout } = await doctor([`--prometheus=${url}`, '--since=2m']);
  const fsyncs = history?.members[0]?.readings.fsyncs ?? [];
  expect(fsyncs.length).toBeGreaterThan(10);
  expect(fsyncs).toEqual([...new Set(fsyncs)]);
  expect(exitCode, stdout).toBe(0);
});

it('reads what Prometheus scrapes from etcd, and chooses the cluster of the endpoints', async () => {
  const cluster = await startRealCluster(2);
  onTestFinished(() => cluster.stop());
  const single = await startRealEtcd();
  onTestFinished(() => single.stop());
  cluster.members[0]?.ctl(['put', 'key', 'value']);
  const targets = [...cluster.members, single].map(({ endpoint }) => endpoint);
  // Read before the first scrape, because etcd adds series later, such as those of round trips.
  const pages = new Map<string, string>();
  for (const target of targets)
    pages.set(target, await (await fetch(`http://${target}/metrics`)).text());
  const { url, stop } = await startPrometheus({
    scrapeConfigs: ['one', 'two'].map((name) => ({
      job_name: name,
      scrape_interval: '1s',
      static_configs: [{ targets }],
    })),
  });
  onTestFinished(stop);
  const scraped = `${url}/api/v1/query?query=count(count_over_time(etcd_server_id[5m])>2)`;
  await until('all are scraped', async () => (await (await fetch(scraped)).text()).includes('"6"'));
  expect((await doctor([`--prometheus=${url}`])).stdout).toContain('it has 2 clusters');
  const { history, failures } = await doctor(
    [`--prometheus=${url}`, cluster.endpoints, PATIENT_COMMAND].flatMap((word) => word.split(',')),
  );
  expect([failures, history?.members.length]).toEqual([[], 2]);
  for (const { name, memberId, readings } of history?.members ?? []) {
    const samples = parseMetrics(pages.get(name) ?? '');
    const page = seriesOf(name, [{ time: 0, samples }]);
    expect(memberId).toBe(page.memberId);
    expect(Object.keys(readings)).toEqual(expect.arrayContaining(Object.keys(page.readings)));
    expect(readings.writes?.at(-1)).toBe(page.readings.writes?.[0]);
  }
});

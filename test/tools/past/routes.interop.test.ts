import { spawn } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import type { DiskSpace } from '../../../src/base/platform/files/fs.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import { Client } from '../../../src/client/client.js';
import { operation } from '../../../src/client/transactions.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { keyHistory } from '../../../src/tools/sources/key-history.js';
import { prefixRange, type SourceRange } from '../../../src/tools/sources/source.js';
import { RECENT_COMMITS } from '../../../src/tools/write/recovery/earlier-runs.js';
import { describeReleases } from '../../support/describe-releases.js';
import { allocatedBytes } from '../../support/etcd-allocations.js';
import { freePort } from '../../support/loopback.js';
import { PATIENCE_MILLIS, PATIENT_FLAGS } from '../../support/patience.js';
import { runLine } from '../../support/run-command.js';
import { SEED } from '../../support/scale.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir, useOwnTmpdir } from '../../support/temp-dir.js';
import { startUi } from '../../support/ui.js';
import { until } from '../../support/until.js';
import { type LongHistory, lineOf, startLongHistory } from './long-history.js';

const FROM_SNAPSHOT = /^Reading [\d,]+ revisions from a snapshot \(.* MB\), because a watch/;
const APP = prefixRange(Buffer.from('/app/'));

const NEARLY_FULL = { freeBytes: 1e6, totalBytes: 1e10 };

function withoutRoom(space: DiskSpace = NEARLY_FULL): void {
  const spy = vi.spyOn(nodeFs, 'diskSpace').mockResolvedValue(space);
  onTestFinished(() => spy.mockRestore());
}

function sourceOf(client: Client) {
  const notices: string[] = [];
  const source = new ClusterSource({
    client,
    name: '',
    scope: APP,
    callOptions: () => ({ timeoutMillis: PATIENCE_MILLIS }),
    onNotice: (line) => notices.push(line),
  });
  onTestFinished(() => source.close());
  const read = async (range: SourceRange, from = 0, to?: number): Promise<string[]> => {
    const lines: string[] = [];
    for await (const changes of source.changes({ range, from, to }))
      lines.push(...changes.map(({ isDelete, keyValue }) => lineOf(isDelete, keyValue)));
    return lines;
  };
  return { source, notices, read };
}

describeReleases('the long past of a real etcd', ['main', 6, 4, 5], (release) => {
  let history: LongHistory;
  let [compacted, current, databaseBytes] = [0, 0, 0];

  beforeAll(async () => {
    history = await startLongHistory(release, SEED);
    compacted = await history.churn(500);
    await history.root.kv.compact({ revision: compacted, physical: true });
    await history.churn(16_000);
    // What a revert does depends on the last changes, which the churn leaves to chance.
    current = await history.update(RECENT_COMMITS);
    await history.enableAuth();
    databaseBytes = (await history.root.maintenance.status()).dbSize;
  });
  afterAll(() => history?.stop());
  beforeEach(useOwnTmpdir);

  async function run(user: string, ...argv: string[]) {
    const connection = [`--endpoints=${history.etcd.endpoint}`, `--user=${user}:secret`];
    const result = await runLine('etcdkit', [...argv, ...connection, ...PATIENT_FLAGS]);
    // The keys change all the time, and so also within the bounds of an estimated time.
    expect(result.exitCode, `${result.stderr}`).toBe(argv.includes('--time') ? 7 : 0);
    return { stdout: `${result.stdout}`, stderr: `${result.stderr}` };
  }

  /**
   * etcd 3.4 copies its buffer of recent writes for each read, and drops that buffer only at the
   * second commit after the writes. A hash forces a commit.
   */
  async function dropWriteBuffer(): Promise<void> {
    for (let commit = 0; commit < 2; commit++) await history.root.maintenance.hash();
  }

  it('comes from one private snapshot, which is gone afterwards', async () => {
    const { source, notices, read } = sourceOf(history.root);
    expect(await read(APP)).toEqual(history.expected('/app/', compacted + 1, current));
    const random = seededRandom(SEED);
    for (let count = 0; count < 10; count++) {
      const from = compacted + 1 + random.integer(current - compacted);
      const to = from + random.integer(current - from + 1);
      const prefix = ['/', '/app/1', '/other/', '/none/'][random.integer(4)] as string;
      const lines = await read(prefixRange(Buffer.from(prefix)), from, to);
      expect(lines).toEqual(history.expected(prefix, from, to));
    }
    expect(notices).toEqual([expect.stringMatching(FROM_SNAPSHOT)]);
    const [directory = ''] = readdirSync(tmpdir());
    expect(statSync(join(tmpdir(), directory)).mode & 0o777).toBe(0o700);
    await source.close();
    expect(readdirSync(tmpdir())).toEqual([]);
  });

  it('comes from a paced watch for a user who may read only a prefix, after a warning', async () => {
    const { notices, read } = sourceOf(history.reader);
    expect(await read(APP)).toEqual(history.expected('/app/', compacted + 1, current));
    expect(notices).toEqual([expect.stringMatching(/^Warning: .* with a watch.* the role root/)]);
    expect(readdirSync(tmpdir())).toEqual([]);
  });

  it('comes from a paced watch if a snapshot has no room', async () => {
    withoutRoom();
    const { notices, read } = sourceOf(history.root);
    const all = prefixRange(Buffer.from('/'));
    expect(await read(all)).toEqual(history.expected('/', compacted + 1, current));
    expect(notices).toEqual([expect.stringMatching(/^Warning: .* TMPDIR has no room/)]);
  });

  it('comes from a paced watch if a snapshot on a tmpfs would use up the memory', async () => {
    withoutRoom({ freeBytes: 1e10, totalBytes: 1e10, memory: [NEARLY_FULL] });
    const { notices, read } = sourceOf(history.root);
    const all = prefixRange(Buffer.from('/'));
    expect(await read(all)).toEqual(history.expected('/', compacted + 1, current));
    expect(notices).toEqual([expect.stringContaining('TMPDIR keeps its files in memory')]);
  });

  it('comes without a snapshot or a warning for one key, or for keys that seldom change', async () => {
    for (const client of [history.root, history.reader]) {
      const { notices, read } = sourceOf(client);
      const steady = { key: Buffer.from('/app/steady'), rangeEnd: Buffer.alloc(0) };
      expect(await read(steady)).toEqual(history.expected('/app/steady', compacted + 1, current));
      const seldom = prefixRange(Buffer.from('/app/17/'));
      expect(await read(seldom)).toEqual(history.expected('/app/17/', compacted + 1, current));
      expect(notices).toEqual([]);
    }
  });

  it('has every life of a key that was deleted and created again', async () => {
    const range = { key: Buffer.from('/app/3/4'), rangeEnd: Buffer.alloc(0) };
    const all = history.expected('/app/3/4', compacted + 1, current);
    const expected = all.filter((line) => line.includes(' /app/3/4 '));
    expect(expected.filter((line) => line.endsWith('deleted')).length).toBeGreaterThan(0);
    expect(await sourceOf(history.root).read(range)).toEqual(expected);
  });

  it('is printed alike on every route', async () => {
    const file = join(await tempDir(), 'snapshot.db');
    await run('root', 'snapshot', 'save', file);
    const question = ['history', '/app/', '--prefix', '-w', 'jsonl'];
    const bySnapshot = await run('root', ...question);
    expect(bySnapshot.stderr).toMatch(FROM_SNAPSHOT);
    expect((await run('reader', ...question)).stdout).toBe(bySnapshot.stdout);
    expect((await run('root', ...question, '--from', file)).stdout).toBe(bySnapshot.stdout);
  });

  it('is read only at its end for --limit, which the last line says', async () => {
    const question = ['history', '/app/', '--prefix', '--summary'];
    const whole = (await run('root', ...question)).stdout.trimEnd().split('\n');
    const { stdout, stderr } = await run('root', ...question, '--limit=300');
    const lines = stdout.trimEnd().split('\n');
    expect(lines.slice(0, -1)).toEqual(whole.slice(-301, -1));
    const [, count, from] =
      /^(\d+) changes .* before revision (\d+) were not read$/.exec(lines.at(-1) ?? '') ?? [];
    expect(history.expected('/app/', Number(from), current)).toHaveLength(Number(count));
    expect(stderr).toBe('');
    // Scripts have always got the number of all changes.
    const records = (await run('root', ...question, '--limit=3', '-wjsonl')).stdout.trimEnd();
    const { summary } = JSON.parse(records.split('\n').at(-1) ?? '');
    expect(summary.changes).toBe(history.expected('/app/', compacted + 1, current).length);
  });

  it.each([
    ['history --since 20s'],
    ['history --fields --limit 20'],
    ['history --actions --limit 5'],
    ['history /app/steady'],
    ['get /app/steady --time 5m'],
    ['revert /app/ --prefix --dry-run --overwrite'],
    ['revert --dry-run --rev LAST'],
  ])('is not gone through for %s', async (line) => {
    const argv = line.replace('LAST', `${current}`).split(' ');
    const bytes = await allocatedBytes(history.etcd, async () => {
      expect((await run('root', ...argv)).stderr).not.toMatch(/snapshot|watch/);
    });
    // A plain watch of all revisions makes etcd allocate about fifteen times its database.
    expect(bytes).toBeLessThan(2 * databaseBytes);
  });

  it('shows its last actions to a user who may read only a prefix', async () => {
    const question = ['history', '/app/', '--prefix', '--actions', '--limit=3'];
    expect((await run('reader', ...question)).stdout).toContain('3 actions');
  });

  it('is fetched by the web UI only when a view needs it, and then once', async () => {
    const connection = [`--endpoints=${history.etcd.endpoint}`, '--user=root:secret'];
    const ui = await startUi(connection, { environment: { TMPDIR: tmpdir() } });
    onTestFinished(async () => void (await ui.stop()));
    for (const view of ['activity', 'changes', 'actions'] as const) await ui.ask(view);
    expect(readdirSync(tmpdir())).toEqual([]);
    for (const prefix of ['/app/', '/other/', '/']) await ui.ask('changes', { prefix, from: '1' });
    const { notices } = await ui.ask('overview');
    expect(notices.filter((line) => FROM_SNAPSHOT.test(line))).toHaveLength(1);
    await ui.stop();
    expect(readdirSync(tmpdir())).toEqual([]);
  });

  // These change the history, and so come last.
  it('is scanned once for a revert if a recent transaction may have restored old keys', async () => {
    const { root, etcd } = history;
    const keys = ['/app/new/a', '/app/new/b'];
    await root.kv.txn({ success: keys.map((key) => operation.put({ key, value: 'new' })) });
    await history.update(1);
    await dropWriteBuffer();
    // No read of one revision shows that a key has never been deleted.
    const ofOneScan = await allocatedBytes(etcd, async () => {
      const watcher = root.watch.watch({ key: '/app/new/a', startRevision: compacted + 1 });
      for await (const { events } of watcher) if (events.length > 0) break;
    });
    const bytes = await allocatedBytes(etcd, async () => {
      const { stderr } = await run('root', 'revert', '/app/', '--prefix', '--dry-run');
      expect(stderr).not.toMatch(/snapshot|watch/);
    });
    expect(bytes).toBeGreaterThan(ofOneScan);
    expect(bytes - ofOneScan).toBeLessThan(2 * databaseBytes);
  });

  it('is compared with the present by the changed keys of a large range', async () => {
    const { root } = history;
    const value = 'x'.repeat(2000);
    for (let at = 0; at < 6000; at += 100) {
      const keys = Array.from({ length: 100 }, (_, n) => `/app/large/${at + n}`);
      await root.kv.txn({ success: keys.map((key) => operation.put({ key, value })) });
    }
    const question = ['diff', '/app/', '--prefix', `--rev=${await history.revision()}`, '-wjsonl'];
    await root.put('/app/large/7', value);
    await root.put('/app/large/8', 'other');
    await root.put('/app/large/brief', '');
    await root.kv.deleteRange({ key: '/app/large/brief' });
    await history.churn(300);
    const file = join(await tempDir(), 'snapshot.db');
    await run('root', 'snapshot', 'save', file);
    const diff = (...source: string[]) =>
      runLine('etcdkit', [...question, ...source, ...PATIENT_FLAGS]);
    const expected = `${(await diff(`--from=${file}`, `--to=${file}`)).stdout}`;
    expect(expected).toContain('/app/large/8');
    await dropWriteBuffer();
    const bytes = await allocatedBytes(history.etcd, async () => {
      const { stdout } = await diff(`--endpoints=${history.etcd.endpoint}`, '--user=reader:secret');
      expect(`${stdout}`.replaceAll(history.etcd.endpoint, file)).toBe(expected);
    });
    expect(bytes).toBeLessThan(6000 * value.length);
  });

  it('is whole from a snapshot despite a compaction meanwhile, and else fails', async () => {
    const revisions = { current, compacted };
    const [ofRoot, ofReader] = [history.root, history.reader].map((client) =>
      keyHistory(sourceOf(client).source, { range: APP, to: current }, revisions),
    ) as [ReturnType<typeof keyHistory>, ReturnType<typeof keyHistory>];
    const changes = [...(await ofRoot.next()).value];
    await ofReader.next();
    await history.root.kv.compact({ revision: current - 10, physical: true });
    for await (const batch of ofRoot) changes.push(...batch);
    expect(changes.map(({ isDelete, keyValue }) => lineOf(isDelete, keyValue))).toEqual(
      history.expected('/app/', compacted + 1, current),
    );
    for (const { isDelete, keyValue, previous } of changes)
      if (!isDelete) expect(previous?.version ?? 0).toBe(keyValue.version - 1);
    await expect(ofReader.next()).rejects.toThrow('compacted');
  });
});

describeReleases("the long past behind etcd's gRPC proxy", [6], (release) => {
  it('is whole for readers that start one after another, also without a compaction', async () => {
    useOwnTmpdir();
    const history = await startLongHistory(release, SEED);
    onTestFinished(() => history.stop());
    const current = await history.churn(12_000);
    const endpoint = `127.0.0.1:${await freePort()}`;
    const flags = [`--endpoints=${history.etcd.endpoint}`, `--data-dir=${await tempDir()}`];
    const addresses = [`--listen-addr=${endpoint}`, `--advertise-client-url=${endpoint}`];
    const proxy = spawn(release.etcd, ['grpc-proxy', 'start', ...flags, ...addresses], {
      stdio: 'ignore',
    });
    onTestFinished(() => void proxy.kill('SIGKILL'));
    const client = new Client({ endpoints: [endpoint], dialTimeoutMillis: PATIENCE_MILLIS });
    onTestFinished(() => client.close());
    await until('the proxy serves', () => client.get('x').then(() => true));

    const first = sourceOf(client);
    expect(await first.read(APP, 1, current)).toEqual(history.expected('/app/', 1, current));
    expect(first.notices).toEqual([expect.stringMatching(FROM_SNAPSHOT)]);

    withoutRoom();
    const live = client.watch.watch(APP);
    await live.established;
    const starts = [2, 3000, current - 2500];
    const reads = starts.map((from) => sourceOf(client).read(APP, from, current));
    expect(await Promise.all(reads)).toEqual(
      starts.map((from) => history.expected('/app/', from, current)),
    );
  });
});

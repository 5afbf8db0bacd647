import { execFileSync } from 'node:child_process';
import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import DumpLogs from '../../../src/commands/dump-logs.js';
import WalGrep from '../../../src/commands/wal/grep.js';
import WalStat from '../../../src/commands/wal/stat.js';
import { type RealEtcd, type RealEtcdOptions, startRealEtcd } from '../../support/real-etcd.js';
import { type RealRelease, realRelease } from '../../support/real-programs.js';
import { seededRandom } from '../../support/seeded-random.js';
import { tempDir } from '../../support/temp-dir.js';
import { piped, rowsOf } from './support.js';

const KEYS = Array.from({ length: 12 }, (_, at) => `/k/${at}`);
const LEASES = 6;
const STEPS = 60;

async function start(options: RealEtcdOptions): Promise<RealEtcd> {
  const etcd = await startRealEtcd(options);
  onTestFinished(() => etcd.stop());
  return etcd;
}

async function call({ endpoint }: RealEtcd, path: string, body: object) {
  const request = { method: 'POST', body: JSON.stringify(body) };
  const response = await fetch(`http://${endpoint}/v3/${path}`, request);
  expect(response.status).toBe(200);
  return (await response.json()) as { header: { revision: string }; keys?: string[] };
}

const records = ({ stdout }: { readonly stdout: string }) =>
  stdout.split('\n').flatMap((line) => (line === '' ? [] : JSON.parse(line)));

/** After a restore, the keys and leases are in the database and not in the WAL, as after a purge. */
async function restored(etcd: RealEtcd, release: RealRelease): Promise<string> {
  const dataDir = join(await tempDir(), 'data');
  const peer = `http://127.0.0.1:${etcd.ports.peer}`;
  etcd.ctl(['snapshot', 'save', `${dataDir}.db`]);
  await etcd.kill();
  const flags = [`--initial-cluster=real=${peer}`, `--initial-advertise-peer-urls=${peer}`];
  const words = ['snapshot', 'restore', `${dataDir}.db`, `--data-dir=${dataDir}`, '--name=real'];
  execFileSync(release.filesProgram, [...words, ...flags], { stdio: 'pipe' });
  return dataDir;
}

const SITUATIONS = ['older than the WAL', 'ended after the last commit', 'compacted'] as const;

/** Makes random writes. Returns the keys that etcd has listed for each lease before its end. */
async function generate(release: RealRelease, situation: string, seed: number) {
  const random = seededRandom(seed);
  let etcd = await start({ release });
  const live: number[] = [];
  const ended = new Map<number, string[]>();
  const grant = async () => {
    live.push(live.length + ended.size + 1);
    await call(etcd, 'lease/grant', { ID: live.at(-1), TTL: 3600 });
  };
  const put = (key: string) =>
    call(etcd, 'kv/put', {
      key: btoa(key),
      value: btoa(`v${random.integer(1_000_000)}`),
      lease: live[random.integer(LEASES + 1)] ?? 0,
    });
  while (live.length < LEASES) await grant();
  for (const key of KEYS) await put(key);
  const restart = (dataDir: string) => start({ release, dataDir, ports: etcd.ports });
  if (situation !== 'compacted') etcd = await restart(await restored(etcd, release));
  const [database, earlier] = [join(etcd.dataDir, 'member/snap/db'), join(await tempDir(), 'db')];
  await etcd.terminate();
  copyFileSync(database, earlier);
  etcd = await restart(etcd.dataDir);
  for (let step = 0; step < STEPS; step++) {
    if (random.integer(3) > 0) await put(KEYS[random.integer(KEYS.length)] ?? '');
    else {
      const [ID = 0] = live.splice(random.integer(LEASES), 1);
      const { keys = [] } = await call(etcd, 'lease/timetolive', { ID, keys: true });
      await call(etcd, 'lease/revoke', { ID });
      ended.set(ID, keys.map(atob).sort());
      await grant();
    }
  }
  const { revision } = (await put('/last')).header;
  if (situation === 'compacted') await call(etcd, 'kv/compaction', { revision, physical: true });
  await etcd.terminate();
  if (situation === 'ended after the last commit') copyFileSync(earlier, database);
  return { directory: etcd.dataDir, ended };
}

for (const minor of [5, 7] as const) {
  const release = realRelease(minor) as RealRelease;

  describe.skipIf(release === undefined).each(SITUATIONS)(`etcd 3.${minor}, %s`, (situation) => {
    it.each([minor, minor + 10])('each view has the keys of a lease, seed %i', async (seed) => {
      const { directory, ended } = await generate(release, situation, seed);

      const { stdout } = await piped(DumpLogs, directory, '--fields');
      const shown = stdout.split(/^(?= *\d)/m).flatMap((text) => {
        const id = /expire lease (\w+)/.exec(text)?.[1];
        const keys = [...new Set(text.match(/\/k\/\d+/g))].sort();
        return id === undefined ? [] : [[Number.parseInt(id, 16), keys]];
      });
      expect(shown).toEqual([...ended]);

      const [statistics] = records(await piped(WalStat, directory, '--by=key', '-w=json'));
      for (const key of KEYS) {
        const leases = [...ended.keys()].filter((id) => ended.get(id)?.includes(key));
        const found = await piped(WalGrep, key, '--from', directory, '--kind=lease', '-w=json');
        expect(records(found).map(({ request }) => request.ID)).toEqual(leases);
        const counts = statistics.keys.find((each: { key_text: string }) => each.key_text === key);
        expect(counts?.deletes ?? 0).toBe(leases.length);
      }
    });
  });
}

it.skipIf(realRelease(7) === undefined)(
  'the views say if the keys of a lease left no trace',
  async () => {
    const release = realRelease(7) as RealRelease;
    const first = await start({ release });
    await call(first, 'lease/grant', { ID: 1, TTL: 3600 });
    await call(first, 'kv/put', { key: btoa('/old'), lease: 1 });
    const etcd = await start({
      release,
      dataDir: await restored(first, release),
      ports: first.ports,
    });
    await call(etcd, 'lease/revoke', { ID: 1 });
    const { revision } = (await call(etcd, 'kv/put', { key: btoa('/last') })).header;
    await call(etcd, 'kv/compaction', { revision, physical: true });
    await etcd.terminate();
    expect((await piped(DumpLogs, etcd.dataDir, '--summary')).stdout).toContain(
      'delete unknown keys',
    );
    expect((await piped(WalStat, etcd.dataDir)).stderr).toContain(
      '1 ended lease may have deleted keys',
    );
  },
);

for (const minor of [4, 5] as const) {
  const release = realRelease(minor);

  it.skipIf(release === undefined)(`each view has the v2 writes of etcd 3.${minor}`, async () => {
    const etcd = await start({ release, flags: ['--enable-v2'] });
    for (const [method, path] of [
      ['PUT', 'db/leader?value=pg1&ttl=300'],
      ['PUT', 'db/leader?refresh=true&ttl=300'],
      ['GET', 'db/leader?quorum=true'],
      ['PUT', 'db-2%1B?value=%1B'],
      ['POST', 'queue?value=job'],
      ['DELETE', 'db?recursive=true'],
    ] as const)
      expect((await fetch(`http://${etcd.endpoint}/v2/keys/${path}`, { method })).ok).toBe(true);
    etcd.ctl(['put', '/other', '1']);
    await etcd.terminate();
    const grep = (...words: string[]) => piped(WalGrep, ...words, '--from', etcd.dataDir);
    const rows = async (...words: string[]) => rowsOf((await grep(...words, '--summary')).stdout);

    const all = await rows('--kind=v2');
    expect(all.map((row) => row.replace(/^\d+ | \S+T\S+| \[outcome unknown]/g, ''))).toEqual([
      'v2 put /db/leader = pg1 expires at',
      'v2 refresh /db/leader expires at',
      'v2 put "/db-2\\x1b" (1 B)',
      'v2 append to /queue = job',
      'v2 delete directory /db',
    ]);
    expect(await rows('/db/leader')).toEqual([all[0], all[1], all[4]]);
    expect(await rows('/db-', '--prefix')).toEqual([all[2]]);
    expect(await rows('--value=job')).toEqual([all[3]]);
    expect((await grep('--value=job')).stdout).not.toContain('changed no key');

    const [{ total, kinds, entries }] = records(await piped(WalStat, etcd.dataDir, '-w=json'));
    expect(total).toMatchObject({ puts: 5, deletes: 1 });
    expect(kinds).toMatchObject({ v2: 5, put: 1, noop: 1, cluster_member_attr_set: 1 });
    const dumped = rowsOf((await piped(DumpLogs, etcd.dataDir, '--summary')).stdout);
    expect(dumped).toHaveLength(entries);
    expect(await rows(`--kind=${Object.keys(kinds)}`)).toEqual(dumped);
  });
}

import { cpSync, existsSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { startEtcd } from '../../../src/testing.js';
import { binaryPath } from '../../support/binary.js';
import { describeReleases } from '../../support/describe-releases.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { runBinary, startBinary } from '../../support/run-binary.js';
import { runLine } from '../../support/run-command.js';
import { stablePort } from '../../support/stable-port.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';

async function run(...argv: string[]) {
  const { stdout, stderr, exitCode } = await runLine('etcdkit', argv);
  return { stdout: String(stdout), stderr: String(stderr), exitCode };
}

async function valueAt(endpoint: string, key = '/app/color'): Promise<string> {
  const client = new Client({ endpoints: [endpoint] });
  const { kvs } = await client.kv.range({ key: Buffer.from(key) }).finally(() => client.close());
  return String(kvs[0]?.value);
}

describeReleases('a data directory whose last write is only in its WAL', ['main'], (release) => {
  const root = mkdtempSync(join(tmpdir(), 'crashed-member-'));
  const [crashed, stopped, withoutWal] = ['crashed', 'stopped', 'without-wal'].map((name) =>
    join(root, name),
  ) as [string, string, string];
  const [snapshot, file] = [join(root, 'last.db'), join(withoutWal, 'member/snap/db')];
  let hash: number;

  beforeAll(async () => {
    const first = await startRealEtcd({ release, dataDir: crashed });
    for (const color of ['red', 'blue']) first.ctl(['put', '/app/color', color]);
    first.ctl(['user', 'add', 'root:forgotten']);
    await first.terminate();
    const flags = ['--backend-batch-interval=1h'];
    const second = await startRealEtcd({ release, dataDir: crashed, ports: first.ports, flags });
    second.ctl(['put', '/app/color', 'green']);
    await second.kill();
    for (const copy of [stopped, withoutWal]) cpSync(crashed, copy, { recursive: true });
    rmSync(join(withoutWal, 'member/wal'), { recursive: true });
    const third = await startRealEtcd({ release, dataDir: stopped, ports: first.ports });
    third.ctl(['snapshot', 'save', snapshot]);
    hash = JSON.parse(String(third.ctl(['endpoint', 'hashkv', '-w', 'json'])))[0].HashKV.hash;
    await third.terminate();
  });
  afterAll(() => rmSync(root, { recursive: true, force: true }));

  it('has the hash, the revision and the keys that its member has after a start', async () => {
    for (const directory of [crashed, stopped]) {
      expect(await run('hashkv', directory)).toMatchObject({
        stdout: expect.stringMatching(`^${hash}, 4,`),
        stderr: '',
        exitCode: 0,
      });
      const status = await run('snapshot', 'status', directory, '-w', 'json');
      expect([status.exitCode, JSON.parse(status.stdout).revision]).toEqual([0, 4]);
      expect((await run('snapshot', 'diff', directory, snapshot, '--revisions')).exitCode).toBe(0);
    }
  });

  it('is measured by data du as it is stored, which says that it lacks the write', async () => {
    const codeOf = async (path: string) => (await run('data', 'du', path)).exitCode;
    expect([await codeOf(crashed), await codeOf(stopped), await codeOf(file)]).toEqual([7, 0, 0]);
  });

  it('is only its database for etcdutl', async () => {
    const { stdout, exitCode } = await runLine('etcdutl', ['hashkv', crashed]);
    expect([exitCode, String(stdout).split(', ')[1]]).toEqual([0, '3']);
  });

  it('gives its last write to a seed and to a test server', async () => {
    const get = [process.execPath, binaryPath('etcdkit'), 'get', '/app/color'];
    const seeded = await runBinary('etcdkit', ['exec', '--seed', crashed, '--', ...get]);
    expect([seeded.exitCode, String(seeded.stdout)]).toEqual([0, '/app/color\ngreen\n']);
    const etcd = await startEtcd({ snapshot: crashed });
    onTestFinished(() => etcd.stop());
    expect(await valueAt(etcd.endpoint)).toBe('green');
  });

  it('is served with its last write', async () => {
    const endpoint = `127.0.0.1:${await stablePort()}`;
    const argv = ['serve', '--read-only', crashed, `--listen-client-urls=http://${endpoint}`];
    const server = startBinary('etcdkit', argv);
    onTestFinished(() => void server.child.kill('SIGKILL'));
    await until('it serves', () => valueAt(endpoint).then(Boolean, () => false));
    expect(await valueAt(endpoint)).toBe('green');
  });

  it('without its WAL, is answered with the exit code 7', async () => {
    for (const argv of [['hashkv'], ['snapshot', 'status'], ['snapshot', 'diff', snapshot]]) {
      const { stdout, stderr, exitCode } = await run(...argv, withoutWal);
      expect([exitCode, stdout !== '']).toEqual([7, true]);
      expect(stderr).toContain(`name the file ${file}`);
    }
  });

  it('without its WAL, starts no server', async () => {
    const ran = join(root, 'ran');
    expect((await run('exec', '--seed', withoutWal, '--', 'touch', ran)).exitCode).toBe(7);
    expect(existsSync(ran)).toBe(false);
    expect((await run('serve', '--read-only', withoutWal)).exitCode).toBe(7);
    await expect(startEtcd({ snapshot: withoutWal })).rejects.toThrow('has no WAL');
  });

  it('without its WAL, is accepted by its file, or at a revision that it has', async () => {
    for (const argv of [[file], [withoutWal, '--rev=3']])
      expect(await run('hashkv', ...argv)).toMatchObject({ stderr: '', exitCode: 0 });
  });

  it.each([
    ['snapshot restore', 'crashed', '.'],
    ['snapshot restore', 'stopped', '.'],
    ['backup restore --disable-auth --all-members', 'crashed', 'real.etcd'],
  ])('keeps its last write through %s (%s)', async (command, name, member) => {
    const to = join(await tempDir(), 'restored');
    const restored = await run(...command.split(' '), join(root, name), '--data-dir', to);
    expect(restored.exitCode, restored.stderr).toBe(0);
    expect(restored.stderr).not.toContain('later changes');
    const etcd = await startRealEtcd({ release, dataDir: join(to, member) });
    onTestFinished(() => etcd.stop());
    expect(await valueAt(etcd.endpoint)).toBe('green');
    expect(String(etcd.ctl(['user', 'list']))).toBe('root\n');
  });

  it.each(['snapshot', 'backup'])('is not restored from its file by %s restore', async (group) => {
    const scratch = await tempDir();
    const [renamed, link] = [join(scratch, 'member.old'), join(scratch, 'link')];
    cpSync(join(crashed, 'member'), renamed, { recursive: true });
    symlinkSync(join(crashed, 'member/snap/db'), link);
    for (const database of [join(crashed, 'member/snap/db'), join(renamed, 'snap/db'), link]) {
      const to = join(await tempDir(), 'restored');
      const refused = await run(group, 'restore', database, '--skip-hash-check', '--data-dir', to);
      expect([refused.exitCode, existsSync(to)], refused.stderr).toEqual([7, false]);
      const advised = /^ +etcdkit (.*)/m.exec(refused.stderr)?.[1]?.split(' ') ?? [];
      expect((await run(...advised)).exitCode).toBe(0);
      expect((await run('get', '/app/color', '--from', to)).stdout).toBe('/app/color\ngreen\n');
    }
  });

  it('is restored from its file after a clean stop, from a copy, and by etcdutl', async () => {
    const [database, copy] = [join(crashed, 'member/snap/db'), join(await tempDir(), 'db')];
    cpSync(database, copy);
    for (const [program, group, source, value] of [
      ['etcdkit', 'backup', join(stopped, 'member/snap/db'), 'green'],
      ['etcdkit', 'snapshot', copy, 'blue'],
      ['etcdutl', 'snapshot', database, 'blue'],
    ] as const) {
      const to = join(await tempDir(), 'restored');
      await runLine(program, [group, 'restore', source, '--skip-hash-check', '--data-dir', to]);
      expect((await run('get', '/app/color', '--from', to)).stdout).toBe(`/app/color\n${value}\n`);
    }
  });

  it.each(['snapshot', 'backup'])('without its WAL, is refused by %s restore', async (group) => {
    const to = join(await tempDir(), 'restored');
    const refused = await run(group, 'restore', withoutWal, '--data-dir', to);
    expect([refused.exitCode, existsSync(to)], refused.stderr).toEqual([7, false]);
    const named = await run(group, 'restore', file, '--skip-hash-check', '--data-dir', to);
    expect(named.exitCode, named.stderr).toBe(0);
  });
});

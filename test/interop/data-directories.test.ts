import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import type { Client } from '../../src/client/client.js';
import type { TestEtcd } from '../../src/testing.js';
import { fileHashKv } from '../../src/tools/files/keys/file-hash-kv.js';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';
import {
  contentsOf,
  type EtcdContents,
  FILLED_USER,
  fillEtcd,
  withClient,
} from '../support/etcd-contents.js';
import { startEtcdProcess } from '../support/etcd-process.js';
import { freePort } from '../support/loopback.js';
import { type RealEtcd, type RealEtcdOptions, startRealEtcd } from '../support/real-etcd.js';
import { MAIN_RELEASE } from '../support/real-programs.js';
import { runBinary } from '../support/run-binary.js';
import { startEtcd } from '../support/start-etcd.js';
import { tempDir } from '../support/temp-dir.js';

async function ours(directory: string): Promise<TestEtcd> {
  const etcd = await startEtcd({ storage: { directory } });
  onTestFinished(() => etcd.stop());
  return etcd;
}

/** Changes keys, leases, users and the compacted revision, and defragments the database. */
async function changeEverything(endpoint: string, salt: string): Promise<void> {
  await withClient(endpoint, async ({ kv, lease, auth, maintenance }) => {
    const { ID } = await lease.grant({ TTL: 5000 });
    for (let at = 0; at < 20; at++) {
      await kv.put({ key: Buffer.from(`${salt}-${at}`), value: Buffer.from(salt), lease: ID });
    }
    await kv.deleteRange({ key: Buffer.from(`${salt}-3`) });
    const { header } = await kv.put({ key: Buffer.from('late'), value: Buffer.from(salt) });
    await kv.compact({ revision: (header?.revision ?? 0) - 10, physical: true });
    await auth.userAdd({ name: `user-${salt}`, password: salt });
    await maintenance.defragment();
    await kv.put({ key: Buffer.from('last'), value: Buffer.from(salt) });
  });
}

async function exportData(from: string, to: string, ...flags: string[]): Promise<void> {
  const { exitCode, stderr } = await runBinary('etcdkit', ['export', from, to, ...flags]);
  expect({ exitCode, stderr: stderr.toString() }).toMatchObject({ exitCode: 0 });
}

/** Checks that a member has the given contents. */
async function expectSame(endpoint: string, before: EtcdContents): Promise<void> {
  expect(await contentsOf(endpoint)).toEqual(before);
}

/** Checks that a user with the role `readers` needs the password to log in, and can only read. */
async function expectReader(
  endpoint: string,
  { name: user, password }: { readonly name: string; readonly password: string },
): Promise<void> {
  const key = Buffer.from('key-00300');
  const credentials = { user, password };
  const read = ({ kv }: Client) => kv.range({ key });
  expect((await withClient(endpoint, read, credentials)).kvs).toHaveLength(1);
  const write = ({ kv }: Client) => kv.put({ key });
  await expect(withClient(endpoint, write, credentials)).rejects.toThrow('permission denied');
  const wrong = { user, password: `${password}?` };
  await expect(withClient(endpoint, read, wrong)).rejects.toThrow('authentication failed');
}

describeReleases('data directories that etcd and etcdkit use in turn', ALL_RELEASES, (release) => {
  async function real(dataDir: string, options: RealEtcdOptions = {}): Promise<RealEtcd> {
    const etcd = await startRealEtcd({ release, dataDir, ...options });
    onTestFinished(() => etcd.kill());
    return etcd;
  }

  const endings = [
    ['killed', 50],
    ['killed', 100_000],
    ['stopped', 100_000],
  ] as const;

  // The older releases keep their members in the log and its snapshots, so both forms are read.
  it.each(release === MAIN_RELEASE ? endings : endings.slice(0, 2))(
    'of a %s etcd keep their data (snapshot every %i entries)',
    async (how, count) => {
      const root = await tempDir();
      const dataDir = join(root, 'theirs');
      const flags = [`--snapshot-count=${count}`];
      const first = await real(dataDir, { flags });
      await fillEtcd(first.endpoint);
      const before = await contentsOf(first.endpoint);
      await (how === 'stopped' ? first.terminate() : first.kill());

      const taken = await ours(dataDir);
      await expectSame(taken.endpoint, before);
      await changeEverything(taken.endpoint, 'taken');
      const changed = await contentsOf(taken.endpoint);
      await taken.stop();
      const again = await ours(dataDir);
      await expectSame(again.endpoint, changed);
      await again.stop();

      const exported = join(root, 'exported');
      await exportData(dataDir, exported);
      expect((await fileHashKv(nodeFs, exported, 0)).hash).toBe(changed.hash);
      const second = await real(exported, { flags });
      await expectSame(second.endpoint, changed);
      await changeEverything(second.endpoint, 'exported');
      const later = await contentsOf(second.endpoint);
      await second.terminate();
      const third = await real(exported, { flags });
      await expectSame(third.endpoint, later);
      await third.kill();

      const takenAgain = await ours(exported);
      await expectSame(takenAgain.endpoint, later);
      await changeEverything(takenAgain.endpoint, 'again');
      const last = await contentsOf(takenAgain.endpoint);
      await takenAgain.stop();
      const exportedAgain = join(root, 'exported-again');
      await exportData(exported, exportedAgain, '--target-version=3.4');
      const fourth = await real(exportedAgain, { flags });
      await expectSame(fourth.endpoint, last);
      expect(fourth.ctl(['endpoint', 'status']).toString()).toContain(release.version);
    },
  );

  it('keep the users and their rights', async () => {
    const root = await tempDir();
    const dataDir = join(root, 'theirs');
    const first = await real(dataDir);
    await fillEtcd(first.endpoint);
    const root0 = { user: 'root', password: 'rootpw' };
    await withClient(first.endpoint, async ({ auth }) => {
      await auth.userAdd({ name: root0.user, password: root0.password });
      await auth.roleAdd('root');
      await auth.userGrantRole('root', 'root');
      await auth.enable();
    });
    const before = await contentsOf(first.endpoint, root0);
    await first.kill();
    const taken = await ours(dataDir);
    expect(await contentsOf(taken.endpoint, root0)).toEqual(before);
    await expectReader(taken.endpoint, FILLED_USER);
    const added = { name: 'added', password: 'by etcdkit' };
    const changed = await withClient(
      taken.endpoint,
      async ({ auth }) => {
        await auth.userAdd(added);
        await auth.userGrantRole(added.name, 'readers');
        return contentsOf(taken.endpoint, root0);
      },
      root0,
    );
    await taken.stop();
    await exportData(dataDir, join(root, 'exported'));
    const second = await real(join(root, 'exported'));
    expect(await contentsOf(second.endpoint, root0)).toEqual(changed);
    await expectReader(second.endpoint, FILLED_USER);
    await expectReader(second.endpoint, added);
    await expect(contentsOf(second.endpoint)).rejects.toThrow('user name is empty');
  });

  it('of a running etcd are refused, and keep their files', async () => {
    const dataDir = join(await tempDir(), 'theirs');
    const etcd = await real(dataDir);
    etcd.ctl(['put', 'k', 'v']);
    const names = await readdir(join(dataDir, 'member/snap'));
    if (existsSync('/proc/locks')) {
      await expect(startEtcd({ storage: { directory: dataDir } })).rejects.toThrow('in use');
    }
    expect(await readdir(join(dataDir, 'member/snap'))).toEqual(names);
    expect(etcd.ctl(['get', 'k', '--print-value-only']).toString()).toBe('v\n');
  });

  it('can have a separate log directory', async () => {
    const root = await tempDir();
    const dataDir = join(root, 'theirs');
    const walDir = join(root, 'wal');
    const first = await real(dataDir, { flags: [`--wal-dir=${walDir}`] });
    await fillEtcd(first.endpoint, 200);
    const before = await contentsOf(first.endpoint);
    await first.kill();
    await expect(startEtcd({ storage: { directory: dataDir } })).rejects.toThrow('--wal-dir');
    const flags = [`--wal-dir=${walDir}`];
    const taken = await startEtcd({ storage: { directory: dataDir }, flags });
    onTestFinished(() => taken.stop());
    await expectSame(taken.endpoint, before);
    await taken.stop();
    await exportData(dataDir, join(root, 'exported'), `--wal-dir=${walDir}`);
    const second = await real(join(root, 'exported'));
    await expectSame(second.endpoint, before);
  });

  it('of a cluster member keep the member list', async () => {
    const root = await tempDir();
    const dataDir = join(root, 'theirs');
    const first = await real(dataDir);
    await fillEtcd(first.endpoint, 200);
    // Learners have no vote, so a learner that never starts does not affect the quorum.
    const url = `http://127.0.0.1:${await freePort()}`;
    first.ctl(['member', 'add', 'absent', '--learner', `--peer-urls=${url}`]);
    const before = await contentsOf(first.endpoint);
    expect(before.members).toHaveLength(2);
    await first.kill();
    const taken = await ours(dataDir);
    await expectSame(taken.endpoint, before);
    await taken.stop();
    await exportData(dataDir, join(root, 'exported'));
    const second = await real(join(root, 'exported'));
    await expectSame(second.endpoint, before);
  });

  it('lose nothing in an export if etcdkit was killed right after writes', async () => {
    const root = await tempDir();
    const dataDir = join(root, 'ours');
    const child = await startEtcdProcess(dataDir);
    onTestFinished(() => void child.kill('SIGKILL'));
    await fillEtcd(child.endpoint);
    await withClient(child.endpoint, async ({ kv }) => {
      for (let at = 0; at < 100; at++) {
        await kv.put({ key: Buffer.from(`acknowledged-${at}`), value: Buffer.from('1') });
      }
    });
    // The database may be up to 100 ms behind the log, so the last puts are only in the log.
    await child.kill('SIGKILL');
    await exportData(dataDir, join(root, 'exported'));
    const second = await real(join(root, 'exported'));
    const { keys, hash, revision } = await contentsOf(second.endpoint);
    expect(keys.filter((key) => key.startsWith('acknowledged-'))).toHaveLength(100);
    await second.kill();
    const ourselves = await ours(dataDir);
    expect(await contentsOf(ourselves.endpoint)).toMatchObject({ keys, hash, revision });
  });
});

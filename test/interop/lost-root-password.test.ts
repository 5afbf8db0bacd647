import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import SnapshotRestore from '../../src/commands/snapshot/restore.js';
import { ClusterProcesses, type MemberKind } from '../support/cluster-processes.js';
import { ALL_RELEASES, describeReleases } from '../support/describe-releases.js';
import { CHEAP_HASHES } from '../support/patience.js';
import type { RealRelease } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';

const KEY = { key: Buffer.from('/app/color') };

/** Returns a stopped member that needs a password, and a member that has no files yet. */
async function lockedOut(kind: MemberKind, release?: RealRelease) {
  const plan = { kinds: '', release, flags: [CHEAP_HASHES] };
  const cluster = await ClusterProcesses.plan(await tempDir(), plan);
  onTestFinished(() => cluster.stop());
  const old = await cluster.prepare(kind, 'old');
  old.start([`--initial-cluster=old=${old.peerUrl}`]);
  await old.untilServing();
  const { auth, kv } = old.client;
  await kv.put({ ...KEY, value: Buffer.from('blue') });
  await auth.userAdd({ name: 'root', password: 'lost' });
  await auth.userGrantRole('root', 'root');
  await auth.userAdd({ name: 'app', password: 'known' });
  await auth.roleAdd('reader');
  await auth.userGrantRole('app', 'reader');
  await cluster.ctl('role', 'grant-permission', 'reader', 'read', '/app/', '--prefix');
  await auth.enable();
  await old.end('SIGTERM');
  const fresh = await cluster.prepare(kind, 'fresh');
  const flags = [
    `--data-dir=${fresh.dataDir}`,
    '--name=fresh',
    `--initial-cluster=fresh=${fresh.peerUrl}`,
    `--initial-advertise-peer-urls=${fresh.peerUrl}`,
    '--skip-hash-check',
  ];
  const database = join(old.dataDir, 'member/snap', kind === 'real' ? 'db' : 'db.lmdb');
  const login = (user: string, password: string) => {
    const client = new Client({ endpoints: [fresh.endpoint], user, password });
    onTestFinished(() => client.close());
    return client;
  };
  return { fresh, argv: [database, ...flags], login, cluster };
}

async function regainAccess(
  { fresh, argv, login, cluster }: Awaited<ReturnType<typeof lockedOut>>,
  command: typeof SnapshotRestore | typeof BackupRestore,
  ...flags: string[]
): Promise<void> {
  const restored = await runCommand(command, [...argv, '--disable-auth', ...flags]);
  expect(restored.exitCode, restored.stderr).toBe(0);
  expect(restored.stderr).toContain('Warning: authentication is off');
  fresh.start();
  await fresh.untilServing();
  expect(String((await fresh.client.kv.range(KEY)).kvs[0]?.value)).toBe('blue');
  cluster.members.shift();
  await fresh.client.auth.userChangePassword('root', 'new');
  await cluster.ctl('auth', 'enable');
  await expect(fresh.client.kv.range(KEY)).rejects.toThrow('user name is empty');
  await login('root', 'new').kv.put({ ...KEY, value: Buffer.from('green') });
  const app = login('app', 'known');
  expect(String((await app.kv.range(KEY)).kvs[0]?.value)).toBe('green');
  await expect(app.kv.put(KEY)).rejects.toThrow('permission denied');
}

describeReleases('a lost root password', ALL_RELEASES, (release) => {
  it('is replaced after a restore with --disable-auth, and the other users stay', async () => {
    await regainAccess(await lockedOut('real', release), SnapshotRestore);
  });
});

describeReleases('a restore of a database with users', ['main'], (release) => {
  it('keeps authentication on without the flag', async () => {
    const { fresh, argv, login } = await lockedOut('real', release);
    expect((await runCommand(SnapshotRestore, argv)).stderr).not.toContain('authentication');
    fresh.start();
    await until('it serves', async () => (await login('app', 'known').kv.range(KEY)).count > 0);
    await expect(fresh.client.kv.range(KEY)).rejects.toThrow('user name is empty');
  });

  describe.each(['etcd', 'etcdkit'])('into the format %s', (format) => {
    it('turns authentication off for etcdkit', async () => {
      await regainAccess(await lockedOut('ours', release), BackupRestore, `--format=${format}`);
    });
  });
});

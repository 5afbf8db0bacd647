import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MINUTE } from '../../../../src/base/period.js';
import { Client } from '../../../../src/client/client.js';
import BackupRestore from '../../../../src/commands/backup/restore.js';
import BackupRun from '../../../../src/commands/backup/run.js';
import { sizeLimit } from '../../../../src/tools/backup/restore/fit-quota.js';
import { ALL_RELEASES, describeReleases } from '../../../support/describe-releases.js';
import { CHEAP_HASHES, PATIENT_COMMAND } from '../../../support/patience.js';
import { startRealEtcd } from '../../../support/real-etcd.js';
import { runCommand } from '../../../support/run-command.js';
import { tempDir } from '../../../support/temp-dir.js';
import { Followers } from './followers.js';

const MIB = 1024 * 1024;
const QUOTA = 3 * MIB;

describeReleases('a cluster that is restored from stored changes', ALL_RELEASES, (release) => {
  async function serve(dataDir?: string) {
    const flags = [`--quota-backend-bytes=${QUOTA}`, '--backend-batch-limit=1', CHEAP_HASHES];
    const etcd = await startRealEtcd({ release, flags, ...(dataDir && { dataDir }) });
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(async () => {
      client.close();
      await etcd.stop();
    });
    return { endpoint: etcd.endpoint, client };
  }

  async function restore(store: string, ...flags: string[]) {
    const directory = join(await tempDir(), 'data');
    const { stderr, exitCode } = await runCommand(BackupRestore, [
      store,
      `--data-dir=${directory}`,
      '--name=real',
      ...flags,
    ]);
    expect(exitCode, stderr).toBe(0);
    return { stderr, directory };
  }

  it('fits the quota that its source has fitted', async () => {
    const store = join(await tempDir(), 'store');
    const { endpoint, client } = await serve();
    await client.put('gone', 'soon');
    const followers = new Followers(store);
    await runCommand(BackupRun, [`--endpoints=${endpoint}`, PATIENT_COMMAND, `--to=${store}`]);
    await followers.start(endpoint);
    await followers.wait();
    for (let revision = 3; revision < 20; revision++) {
      await client.put('status', `${revision}`.padEnd(200_000));
      await followers.stored(revision);
      await client.kv.compact({ revision: revision - 1, physical: true });
    }
    await client.kv.deleteRange({ key: 'gone' });
    await followers.stored(20);
    expect((await restore(store, '--rev=8')).stderr).toBe('');
    const { stderr, directory } = await restore(store);
    expect(stderr).toContain('compacted at revision 20');
    const restored = (await serve(directory)).client;
    const all = { key: 'a', rangeEnd: 'z' };
    expect((await restored.kv.range(all)).kvs).toEqual((await client.kv.range(all)).kvs);
    expect((await restored.kv.put({ key: 'new', value: '' })).header?.revision).toBe(21);
    await expect(restored.kv.range({ ...all, revision: 19 })).rejects.toThrow('compacted');
  });

  it('has its latest users', async () => {
    const store = join(await tempDir(), 'store');
    const backups = async () => (await readdir(store)).filter((name) => name.endsWith('.json'));
    const { endpoint, client } = await serve();
    for (const name of ['first', 'second', 'stays'])
      await client.auth.userAdd({ name, password: 'old' });
    const followers = new Followers(store);
    const running = await followers.start(endpoint);
    for (const millis of [0, 2 * MINUTE]) await followers.wait(millis);
    expect(await backups()).toHaveLength(1);
    await client.auth.userDelete('first');
    for (const value of ['2', '3']) await client.put('key', value);
    await followers.wait(2 * MINUTE);
    expect((await restore(store, '--rev=2', '--allow-incomplete')).stderr).toContain(
      'users, roles and passwords',
    );
    expect(await backups()).toHaveLength(2);
    await client.auth.userChangePassword('stays', 'new');
    await followers.wait(2 * MINUTE);
    expect(await backups()).toHaveLength(release.minor > 4 ? 3 : 2);
    expect(followers.problems).toEqual(
      release.minor > 4 ? [] : [expect.stringContaining('password')],
    );
    await client.auth.userDelete('second');
    await running.stop();
    const { stderr, directory } = await restore(store);
    expect([stderr, (await (await serve(directory)).client.auth.userList()).users]).toEqual([
      '',
      ['stays'],
    ]);
  });
});

it.each([
  [1, undefined, 4],
  [100, undefined, 125],
  [1400, undefined, 1536],
  [1800, undefined, 1800],
  [100, 1000, 750],
  [100, -1, Infinity],
])('a snapshot of %d MiB with the quota %s may grow to %d', (size, quota, limit) => {
  expect(sizeLimit({ snapshotBytes: size * MIB, quota_bytes: quota && quota * MIB })).toBe(
    limit * MIB,
  );
});

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import Doctor from '../../src/commands/doctor.js';
import History from '../../src/commands/history.js';
import Salvage from '../../src/commands/salvage.js';
import WalGrep from '../../src/commands/wal/grep.js';
import { CHEAP_HASHES, PATIENCE_MILLIS } from '../support/patience.js';
import { startRealEtcd } from '../support/real-etcd.js';
import { hasRealEtcd, type RealMinor, realRelease } from '../support/real-programs.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { keysIn } from '../tools/salvage/support.js';

const PATIENT = {
  environment: {},
  callTimeoutMillis: PATIENCE_MILLIS,
  dialTimeoutMillis: PATIENCE_MILLIS,
};

/** Starts an etcd with the users root and app, who has no permission. */
async function withUsers(minor: RealMinor | undefined, ...flags: string[]) {
  const release = minor && realRelease(minor);
  const etcd = await startRealEtcd({
    ...(release && { release }),
    flags: [CHEAP_HASHES, ...flags],
  });
  onTestFinished(() => etcd.stop());
  const as = (user?: string) => {
    const client = new Client({
      endpoints: [etcd.endpoint],
      ...PATIENT,
      ...(user && { user, password: 'pw' }),
    });
    onTestFinished(() => client.close());
    return client;
  };
  const { auth } = as();
  for (const name of ['root', 'app']) await auth.userAdd({ name, password: 'pw' });
  await auth.roleAdd('root');
  await auth.userGrantRole('root', 'root');
  await auth.enable();
  return { etcd, root: as('root'), app: as('app') };
}

for (const [minor, isDeleted] of [
  [4, true],
  [7, false],
] as const) {
  it.skipIf(realRelease(minor) === undefined)(
    `a deletion without permission in a full database of 3.${minor} is judged as that release does`,
    async () => {
      const { etcd, root, app } = await withUsers(minor, '--quota-backend-bytes=300000');
      await root.kv.put({ key: '/k', value: 'v' });
      await expect(root.kv.put({ key: '/big', value: 'x'.repeat(400_000) })).rejects.toThrow(
        'space exceeded',
      );
      const deletion = app.kv.deleteRange({ key: '/k' });
      if (isDeleted) await deletion;
      else await expect(deletion).rejects.toThrow('permission denied');
      for (const client of [root, app]) client.close();
      await etcd.terminate();
      expect((await runCommand(Doctor, [etcd.dataDir])).stdout).not.toContain('damaged');
      const { stdout } = await runCommand(WalGrep, [
        '/k',
        '--from',
        etcd.dataDir,
        '--kind=delete_range',
      ]);
      expect(stdout).toContain(isDeleted ? 'applied' : 'refused');
      await rm(join(etcd.dataDir, 'member', 'snap', 'db'));
      const to = join(await tempDir(), 'new');
      const { exitCode } = await runCommand(Salvage, [etcd.dataDir, '--to', to]);
      expect([exitCode, (await keysIn(to)).has('/k')]).toEqual(isDeleted ? [7, false] : [0, true]);
    },
  );
}

it.skipIf(!hasRealEtcd)('the expiry of a lease is not blamed on root', async () => {
  const { etcd, root, app } = await withUsers(undefined);
  const { ID: lease } = await root.lease.grant({ TTL: 600 });
  await root.kv.put({ key: '/revoked', value: 'v', lease });
  await root.auth.userGrantRole('app', 'root');
  await app.lease.revoke(lease);
  // A busy machine may let the lease expire before it has its key.
  await until('the key has a lease', async () => {
    const { ID } = await root.lease.grant({ TTL: 2 });
    return root.kv.put({ key: '/expired', value: 'v', lease: ID }).then(
      () => true,
      () => false,
    );
  });
  await until(
    'the lease has expired',
    async () => (await root.kv.range({ key: '/expired' })).kvs.length === 0,
  );
  for (const client of [root, app]) client.close();
  await etcd.terminate();
  const deletion = async (key: string) =>
    (await runCommand(History, [key, '--from', etcd.dataDir, '--summary'])).stdout.match(
      /deleted.*/,
    )?.[0];
  expect(await deletion('/expired')).toMatch(
    /^deleted when its lease \w+ expired or was revoked(?!.*root)/,
  );
  expect(await deletion('/revoked')).toMatch(/^deleted when its lease \w+ was revoked, by app/);
});

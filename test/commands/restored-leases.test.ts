import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import BackupRestore from '../../src/commands/backup/restore.js';
import BackupRun from '../../src/commands/backup/run.js';
import Undelete from '../../src/commands/undelete.js';
import { startEtcd } from '../../src/testing.js';
import { runCommand } from '../support/run-command.js';
import { tempDir } from '../support/temp-dir.js';
import { SAME_ID } from '../tools/cluster/mirror/scene.js';

const LEASE = 0x7123456789abcdefn;

async function server(token: string, flags: readonly string[] = []) {
  const etcd = await startEtcd({ flags: [`--initial-cluster-token=${token}`, ...flags] });
  const client = new Client({ endpoints: [etcd.endpoint] });
  onTestFinished(async () => {
    client.close();
    await etcd.stop();
  });
  /** Returns the lease of the key and its TTL; undefined if the key is missing. */
  const leased = async () => {
    const ID = (await client.get('/events/a'))?.lease;
    if (ID === undefined) return undefined;
    return [ID, (await client.lease.timeToLive({ ID })).grantedTTL];
  };
  return { endpoint: etcd.endpoint, client, leased };
}

/** Starts a cluster with a leased key and a backup of it, and another cluster. */
async function scene(hasOneId = false) {
  const flags = hasOneId ? SAME_ID : [];
  const [own, other] = [
    await server('own', flags),
    await server(hasOneId ? 'own' : 'other', flags),
  ];
  await own.client.lease.grant({ ID: LEASE, TTL: 3600 });
  await own.client.put('/events/a', '1', { lease: LEASE });
  const backups = join(await tempDir(), 'backups');
  const made = await runCommand(BackupRun, [`--endpoints=${own.endpoint}`, `--to=${backups}`]);
  expect(made.exitCode).toBe(0);
  const restore = (into: { endpoint: string }, ...flags: string[]) =>
    runCommand(BackupRestore, [backups, `--to=${into.endpoint}`, '--prefix=/events/', ...flags]);
  const undelete = (from: string, ...flags: string[]) =>
    runCommand(Undelete, [`--endpoints=${other.endpoint}`, '/events/', `--from=${from}`, ...flags]);
  return { own, other, backups, restore, undelete };
}

describe('backup restore --to', () => {
  it('carries leases into another cluster, unless it is told not to', async () => {
    const { other, restore } = await scene();
    expect((await restore(other, '--dry-run')).exitCode).toBe(0);
    expect((await restore(other, '--with-leases=false')).exitCode).toBe(7);
    expect((await restore(other, '--without-leases')).exitCode).toBe(0);
    expect(await other.leased()).toEqual([0n, 0]);
    expect((await other.client.lease.list()).leases).toEqual([]);
    await other.client.delete('/events/a');
    const { exitCode, stdout } = await restore(other);
    expect([exitCode, stdout]).toEqual([0, expect.stringContaining('leases granted: 1\n')]);
    expect(await other.leased()).toEqual([LEASE, 3600]);
  });

  it.each([0, 5])(
    'carries leases into a new cluster with the same id, after %i other writes',
    async (count) => {
      const { own, other, restore } = await scene(true);
      const ids = await Promise.all([own, other].map(({ client }) => client.maintenance.status()));
      expect(ids[0]?.header?.clusterId).toBe(ids[1]?.header?.clusterId);
      for (let at = 0; at < count; at++) await other.client.put(`/other/${at}`, 'v');
      expect((await restore(other)).exitCode).toBe(0);
      expect(await other.leased()).toEqual([LEASE, 3600]);
    },
  );

  it("brings an ended lease back to the backup's own cluster only when asked", async () => {
    const { own, restore } = await scene();
    await own.client.lease.revoke(LEASE);
    const refused = await restore(own);
    expect(refused).toMatchObject({
      exitCode: 7,
      stderr: expect.stringContaining('--with-leases'),
    });
    expect(await own.leased()).toBeUndefined();
    expect((await restore(own, '--with-leases', '--without-leases')).exitCode).toBe(128);
    expect((await restore(own, '--with-leases', '-w=json')).stdout).toContain('"granted_leases":1');
    expect(await own.leased()).toEqual([LEASE, 3600]);
  });
});

it('undelete takes the leases of another cluster from its backup or from itself', async () => {
  const { own, other, backups, undelete } = await scene();
  expect((await undelete(backups, '--with-leases=false')).stdout).toContain(
    'the lease is gone: 1 key',
  );
  expect((await undelete(backups, '--dry-run')).stdout).toBe(
    '1 key would be restored\nleases would be restored: 1\n',
  );
  expect((await other.client.lease.list()).leases).toEqual([]);
  for (const from of [backups, own.endpoint]) {
    expect((await undelete(from)).exitCode).toBe(0);
    expect(await other.leased()).toEqual([LEASE, 3600]);
    await other.client.lease.revoke(LEASE);
  }
  const { header } = await own.client.lease.revoke(LEASE);
  const before = `--rev=${(header?.revision ?? 0) - 1}`;
  const { stdout } = await undelete(own.endpoint, '--with-leases', before);
  expect(stdout).toContain('the lease is gone: 1 key');
});

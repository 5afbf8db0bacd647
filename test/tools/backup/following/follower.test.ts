import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { nodeRandom } from '../../../../src/base/platform/random/node-random.js';
import { Client } from '../../../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../../../src/testing.js';
import { UsersWatch } from '../../../../src/tools/backup/following/users-watch.js';
import { parseMark } from '../../../../src/tools/backup/segments/marks.js';
import { fileHashKv } from '../../../../src/tools/files/keys/file-hash-kv.js';
import { FollowedCluster } from '../segments/support.js';
import { readChains } from '../support.js';

let etcd: TestEtcd;
let client: Client;
let cluster: FollowedCluster;

beforeEach(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
  cluster = new FollowedCluster(client);
});

afterEach(async () => {
  client.close();
  await etcd.stop();
});

async function put(bytes = 10): Promise<number> {
  const value = nodeRandom.bytes(bytes);
  return (await client.kv.put({ key: Buffer.from('key'), value })).header?.revision ?? 0;
}

it('continues after a failure of the backup store', async () => {
  await cluster.start();
  await cluster.stored(await put());
  cluster.fs.failNext({ operation: 'write', code: 'ENOSPC', pathContains: '/backups' });
  const revision = await put();
  await cluster.stored(revision);
  await cluster.stop();
  const problems = cluster.events.flatMap((event) =>
    event.kind === 'problem' ? [event.problem] : [],
  );
  expect(problems).toEqual([expect.stringContaining('no space left on device')]);
  expect((await cluster.plan({})).revision).toBe(revision);
});

it('makes a new backup when the changes outgrow the last backup, and loses no revision', async () => {
  await cluster.start();
  const backups = () => cluster.events.filter(({ kind }) => kind === 'backup').length;
  const hashes = new Map<number, number>();
  while (backups() < 2) {
    const revision = await put(100_000);
    hashes.set(revision, (await client.maintenance.hashKv(revision)).hash);
    await cluster.stored(revision);
  }
  for (let count = 0; count < 5; count++) await cluster.stored(await put());
  await cluster.stop();
  expect(cluster.events.filter(({ kind }) => kind === 'following')).toHaveLength(2);
  for (const [revision, hash] of [...hashes].slice(-3)) {
    const path = await cluster.rebuild(await cluster.plan({ revision }));
    expect((await fileHashKv(cluster.fs, path, 0)).hash).toBe(hash);
  }
});

it('follows the next backup while the last indexes are written, and stops only after them', async () => {
  const create = cluster.store.create.bind(cluster.store);
  let release = (): void => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  cluster.store.create = async (name) => {
    if (name.includes('.index.')) await released;
    return create(name);
  };
  await cluster.start();
  while (cluster.events.filter(({ kind }) => kind === 'following').length < 2)
    await cluster.stored(await put(200_000));
  const stopping = cluster.stop();
  release();
  await stopping;
  const indexes = (await cluster.store.list()).filter(({ name }) => name.includes('.index.'));
  expect(indexes.length).toBeGreaterThanOrEqual(5);
});

it('does not extend the backups of a cluster that went back to an earlier state', async () => {
  await cluster.start();
  for (let count = 0; count < 5; count++) await cluster.stored(await put());
  await cluster.stop();
  // Start another cluster with the same id, as a restore would.
  const restored = await startEtcd();
  const other = new Client({ endpoints: [restored.endpoint] });
  await cluster.start(other);
  expect(cluster.events.filter(({ kind }) => kind === 'backup')).toHaveLength(2);
  await cluster.stop();
  other.close();
  await restored.stop();
});

it.each([true, false])(
  'keeps the mark of users that change while it removes marks: %s',
  async (changes) => {
    await cluster.start();
    const unreadable = vi.spyOn(UsersWatch.prototype, 'compareWith').mockResolvedValue('hidden');
    onTestFinished(() => unreadable.mockRestore());
    await cluster.stored(await put());
    unreadable.mockRestore();
    const remove = cluster.store.remove.bind(cluster.store);
    cluster.store.remove = async (name) => {
      // Another backup follower would now write a mark with this very name.
      if (changes && parseMark(name)?.kind === 'users') await client.auth.roleAdd('new');
      return remove(name);
    };
    await cluster.stop();
    const [first] = await readChains(cluster.store);
    expect(Number.isFinite(first?.usersChangedAt)).toBe(changes);
  },
);

import { setTimeout as sleep } from 'node:timers/promises';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { Secret } from '../../../../src/base/secret.js';
import { Client } from '../../../../src/client/client.js';
import { startEtcd, type TestEtcd } from '../../../../src/testing.js';
import { BackupKeyError } from '../../../../src/tools/encryption/encryption-keys.js';
import { fileHashKv } from '../../../../src/tools/files/keys/file-hash-kv.js';
import { SEED } from '../../../support/scale.js';
import { seededRandom } from '../../../support/seeded-random.js';
import { Model } from './model.js';
import { FollowedCluster } from './support.js';

const ROUNDS = 5;
const STEPS = 50;
/** Writes between two runs of a follower. */
const MISSED_STEPS = 5;

let etcd: TestEtcd;
let client: Client;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Client({ endpoints: [etcd.endpoint] });
});

afterAll(async () => {
  client.close();
  await etcd.stop();
});

it('restores the keys that a model predicts, at 10 points in time and 10 random revisions', async () => {
  const random = seededRandom(SEED);
  const model = new Model(client, random);
  const cluster = new FollowedCluster(client);
  const lost = new Set<number>();
  const times: { timeMillis: number; revision: number }[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    await cluster.start();
    for (let step = 0; step < STEPS; step++) {
      await model.step();
      if (step % (STEPS / 2) !== 1) continue;
      await cluster.stored(model.revision);
      await sleep(2);
      times.push({ timeMillis: Date.now(), revision: model.revision });
      await sleep(2);
    }
    // A follower that lags would stop before it has covered the last time and the last revisions.
    const stored = model.revision;
    await cluster.stored(stored);
    await cluster.stop();
    for (let step = 0; step < MISSED_STEPS; step++) await model.step();
    // In every second round, the next follower finds that changes are missing.
    const compacted = round % 2 === 1 ? model.revision - 2 : 0;
    if (compacted > 0) await client.kv.compact({ revision: compacted, physical: true });
    for (let revision = stored + 1; revision < compacted; revision++) lost.add(revision);
  }
  const last = times.at(-1)?.revision ?? 0;
  const known = Array.from({ length: last - 1 }, (_, at) => at + 2).filter((at) => !lost.has(at));
  const revisions = times.map(() => ({ revision: known[random.integer(known.length)] ?? 0 }));
  const backups = (await cluster.store.list()).filter(({ name }) => name.endsWith('.json'));
  expect(backups).toHaveLength(3);
  const targets = [...times.map(({ timeMillis }) => ({ timeMillis })), ...revisions];
  for (const [index, target] of targets.entries()) {
    const plan = await cluster.plan(target);
    const { revision } = { ...times[index], ...revisions[index - times.length] };
    expect(plan.revision).toBe(revision);
    const path = await cluster.rebuild(plan);
    const { hash, compactRevision } = await fileHashKv(cluster.fs, path, 0);
    expect({ revision, hash }).toEqual({
      revision,
      hash: model.hash(plan.revision, compactRevision),
    });
  }
});

it('restores a time right after a backup whose temporary file took long to create', async () => {
  const cluster = new FollowedCluster(client);
  const open = cluster.fs.open.bind(cluster.fs);
  vi.spyOn(cluster.fs, 'open').mockImplementation(async (path, options) => {
    if (path.includes('snapshot')) await sleep(300);
    return open(path, options);
  });
  await cluster.start();
  await sleep(2);
  const timeMillis = Date.now();
  await sleep(2);
  const revision = (await client.kv.put({ key: 'later', value: '' })).header?.revision ?? 0;
  await cluster.stored(revision);
  await cluster.stop();
  expect((await cluster.plan({ timeMillis })).revision).toBe(revision - 1);
});

it('encrypts all segments with the passphrase of the full backup', async () => {
  const passphrase = new Secret('correct horse');
  const cluster = new FollowedCluster(client, {
    encryption: { passphrase, workFactor: 4 },
    decryption: { identities: [], passphrase },
  });
  const value = Buffer.from('secret value');
  for (let run = 0; run < 2; run++) {
    await cluster.start();
    const { header } = await client.kv.put({ key: Buffer.from('secret'), value });
    await cluster.stored(header?.revision ?? 0);
    await cluster.stop();
  }
  const files = await cluster.store.list();
  expect(files.filter(({ name }) => name.endsWith('.key.age'))).toHaveLength(1);
  expect(files.filter(({ name }) => !name.endsWith('.age'))).toHaveLength(1);
  const plan = await cluster.plan({});
  expect(plan.segments).toHaveLength(2);
  const { hash } = await fileHashKv(cluster.fs, await cluster.rebuild(plan), 0);
  expect(hash).toBe((await client.maintenance.hashKv(0)).hash);
  const stranger = cluster.rebuild(plan, { identities: [], passphrase: new Secret('wrong') });
  await expect(stranger).rejects.toThrow(BackupKeyError);
});

it.each(['a passphrase', 'a recipient'])(
  'does not add the changes of another history to a backup for %s',
  async (kind) => {
    const identity = await generateX25519Identity();
    const encryption =
      kind === 'a passphrase'
        ? { passphrase: new Secret('phrase'), workFactor: 4 }
        : { recipients: [await identityToRecipient(identity)] };
    const decryption = { identities: [new Secret(identity)], passphrase: new Secret('phrase') };
    const cluster = new FollowedCluster(client, { encryption, decryption });
    // Both servers have the same cluster id, and the second has passed the revision of the first.
    for (const [value, earlier] of [
      ['old', 0],
      ['new', 3],
    ] as const) {
      const server = await startEtcd();
      const other = new Client({ endpoints: [server.endpoint] });
      onTestFinished(() => server.stop());
      onTestFinished(() => other.close());
      const put = async () => (await other.kv.put({ key: 'k', value })).header?.revision ?? 0;
      for (let n = 0; n < earlier; n++) await put();
      await cluster.start(other);
      await expect
        .poll(() => cluster.events.filter((event) => event.kind === 'backup'))
        .toHaveLength(earlier === 0 ? 1 : 2);
      await cluster.stored(await put());
      await cluster.stop();
      const { hash } = await fileHashKv(
        cluster.fs,
        await cluster.rebuild(await cluster.plan({})),
        0,
      );
      expect(hash).toBe((await other.maintenance.hashKv(0)).hash);
    }
  },
);

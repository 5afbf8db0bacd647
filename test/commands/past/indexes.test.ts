import { randomBytes } from 'node:crypto';
import { readdir, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { generateX25519Identity, identityToRecipient } from 'age-encryption';
import { expect, it } from 'vitest';
import { parseSegment } from '../../../src/tools/backup/segments/segment.js';
import { indexedFile } from '../../../src/tools/backup/segments/segment-index.js';
import { stored } from '../kubernetes/support.js';
import { output } from '../time/support.js';
import { startMember, workplace } from './support.js';

const MAP = '/registry/configmaps/shop/settings';
const GONE = '/registry/configmaps/shop/gone';

it('questions about objects are answered from what a follower has indexed, without the heartbeats', async () => {
  const [{ home, run }, cluster] = [await workplace(), await startMember()];
  const store = join(home, 'store');
  const map = (release: string) => stored('ConfigMap', 'shop/settings', { data: { release } });
  await cluster.put('/registry/namespaces/shop', stored('Namespace', 'shop'));
  await cluster.put(MAP, map('one'));
  await cluster.put(GONE, stored('ConfigMap', 'shop/gone'));
  let [bad, last] = [0, 0];
  await cluster.follow(store, async (isStored) => {
    const beat = () =>
      cluster.put('/registry/leases/kube-node-lease/a', randomBytes(100_000).toString('hex'));
    // The second heartbeat replaces the first, so no later state needs the first file.
    await isStored(await beat());
    await isStored(await beat());
    bad = await cluster.put(MAP, map('two'));
    await cluster.del(GONE);
    await isStored(await beat());
    // The newest changes are read in full, to prove that the store is of this cluster.
    for (let count = 0; count < 40; count++) last = await cluster.put('/other', `${count}`);
    await isStored(last);
  });
  await cluster.client.kv.compact({ revision: last, physical: true });
  await output(run(`context set prod ${cluster.endpoints} --backups=${store}`));
  const answers = async () => {
    const lines = [
      `history ${MAP}`,
      'history --namespace=shop',
      `get ${MAP} --rev=${bad - 1}`,
      `undelete ${GONE} --dry-run`,
      `revert --namespace=shop --rev=${bad} --dry-run`,
    ];
    const found: string[] = [];
    for (const line of lines) {
      const { stdout, stderr, exitCode } = await run(`${line} --context=prod`);
      expect([exitCode, stderr.includes('left out')], `${line}: ${stderr}`).toEqual([0, false]);
      found.push(stdout);
    }
    return found;
  };
  const before = await answers();
  expect(before[1]).toContain('release: two');
  const indexed = new Set((await readdir(store)).flatMap((name) => indexedFile(name) ?? []));
  expect(indexed.size).toBeGreaterThan(0);
  const firstFile = (await readdir(store)).find(
    (name) => parseSegment({ name, bytes: 0 }) && indexed.has(name),
  );
  const path = join(store, firstFile ?? '');
  await writeFile(path, Buffer.alloc((await stat(path)).size));
  expect(await answers()).toEqual(before);
});

it('the history of a key takes its first value from the oldest backup, and needs no other', async () => {
  const [{ home, run }, cluster] = [await workplace(), await startMember()];
  const store = join(home, 'store');
  await cluster.put('/k', 'one');
  await cluster.compact();
  await cluster.follow(store, async (isStored) => isStored(await cluster.put('/other', 'a')));
  await cluster.backUp(store);
  await cluster.follow(store, async (isStored) => isStored(await cluster.put('/k', 'two')));
  const [, second = ''] = (await readdir(store)).filter((name) => name.includes('.db.')).sort();
  await writeFile(join(store, second), Buffer.alloc((await stat(join(store, second))).size));
  expect(await output(run(`history /k --from=${store}`))).toMatch(/-one\n.*\+two\n/);
});

it('the earlier values of a period with two backups need only the first of them', async () => {
  const [{ home, run }, cluster] = [await workplace(), await startMember()];
  const store = join(home, 'store');
  for (const key of ['/k/a', '/k/b', '/k/c']) await cluster.put(key, 'one');
  await cluster.compact();
  let first = 0;
  await cluster.follow(store, async (isStored) => {
    first = await cluster.put('/k/a', 'two');
    // This makes the file large enough for an index.
    await isStored(await cluster.put('/other', randomBytes(100_000).toString('hex')));
  });
  await cluster.backUp(store);
  await cluster.follow(store, async (isStored) => {
    await cluster.del('/k/c');
    await isStored(await cluster.put('/k/b', 'two'));
  });
  const history = () => output(run(`history /k/ --prefix --start-rev=${first} --from=${store}`));
  const before = await history();
  expect(before.match(/one/g)).toHaveLength(3);
  const [, second = ''] = (await readdir(store)).filter((name) => name.includes('.db.')).sort();
  await writeFile(join(store, second), Buffer.alloc((await stat(join(store, second))).size));
  expect(await history()).toBe(before);
});

it('a backup for another key does not hide the revisions that others have, too', async () => {
  const [{ home, run }, cluster] = [await workplace(), await startMember()];
  const [store, own, other] = [
    join(home, 'store'),
    await generateX25519Identity(),
    await generateX25519Identity(),
  ];
  await writeFile(join(home, 'key'), own);
  const backUpFor = async (identity: string) =>
    cluster.backUp(store, `--recipient=${await identityToRecipient(identity)}`);
  const history = () => run(`history /k --summary --from=${store} --identity=${home}/key`);
  await cluster.put('/k', 'one');
  await backUpFor(other);
  await backUpFor(own);
  expect(await output(history())).toContain('1 change up to revision 2');
  await cluster.put('/k', 'two');
  await backUpFor(other);
  expect(await history()).toMatchObject({
    exitCode: 3,
    stderr: expect.stringContaining('another age recipient'),
  });
});

import { expect, it, vi } from 'vitest';
import { KvClient } from '../../../src/client/kv-client.js';
import { operation } from '../../../src/client/transactions.js';
import { prefixRange } from '../../../src/index.js';
import { Registry } from '../../../src/tools/kubernetes/objects/registry.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import type { KeySource } from '../../../src/tools/sources/source.js';
import { planRevert } from '../../../src/tools/write/revert-plan.js';
import { planState } from '../../../src/tools/write/state-plan.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { server } from '../cluster/mirror/scene.js';

const range = prefixRange('a/');
const KEYS = Array.from({ length: 100 }, (_, at) => `a/${100 + at}`);

async function scene() {
  const etcd = await server();
  const open = () => new ClusterSource({ client: etcd.client, name: 'test' });
  const putAll = async (keys: readonly string[], value: string) => {
    for (let at = 0; at < keys.length; at += 100) {
      const success = keys.slice(at, at + 100).map((key) => operation.put({ key, value }));
      await etcd.client.kv.txn({ success });
    }
  };
  return { etcd, open, putAll };
}

/** Returns a source that counts the questions for single keys: those asked alone, and the batches. */
function counting(cluster: ClusterSource) {
  const asked = { alone: 0, batches: 0 };
  const source: KeySource = Object.assign(Object.create(null), {
    kind: 'database',
    name: 'counted',
    revisions: () => cluster.revisions(),
    changes: cluster.changes.bind(cluster),
    liftScope() {},
    page(request) {
      if (request.range.rangeEnd.length === 0) asked.alone++;
      return cluster.page(request);
    },
    lookUp(lookups) {
      asked.batches++;
      return cluster.lookUp(lookups);
    },
  } satisfies Partial<KeySource>);
  return { source, asked };
}

async function all<Item>(batches: AsyncIterable<Item[]>): Promise<Item[]> {
  const items: Item[] = [];
  for await (const batch of batches) items.push(...batch);
  return items;
}

it('a revert looks up keys of different revisions together', async () => {
  const { etcd, open, putAll } = await scene();
  await putAll(KEYS, 'old');
  const first = (await etcd.revision()) + 1;
  for (const key of KEYS) await etcd.client.kv.deleteRange({ key: Buffer.from(key) });
  const { source, asked } = counting(open());
  const runs = [{ first, last: await etcd.revision() }];
  const chosen = { source, range, runs, onlyDeletions: true, decoding: {} };
  const plan = await planRevert({ ...chosen, into: open(), nowMillis: 0 });
  const steps = await all(plan.steps());
  expect(steps.map(({ key, wanted }) => `${key}=${wanted?.value}`)).toEqual(
    KEYS.map((key) => `${key}=old`),
  );
  expect(asked.alone).toBe(0);
  expect(asked.batches).toBeLessThan(10);
});

it('a restore does not make the cluster count the rest of a large range for each page', async () => {
  const { etcd, open, putAll } = await scene();
  const keys = Array.from({ length: 20_000 }, (_, at) => `a/${(at * 7919) % 20_000}`);
  await putAll(keys, 'v');
  const from = { source: open(), revision: await etcd.revision() };
  const plan = await planState({ from, into: open(), range });
  const reads = vi.spyOn(KvClient.prototype, 'range');
  const planned: { key: Buffer }[] = [];
  for await (const pair of plan.pairs()) planned.push(pair);
  const responses = await Promise.all(reads.mock.results.map(({ value }) => value));
  reads.mockRestore();
  expect(planned.map(({ key }) => `${key}`)).toEqual(keys.toSorted());
  const visits = responses.reduce((sum, { count }) => sum + count, 0);
  expect(visits / (2 * keys.length)).toBeLessThan(4);
});

it('a registry decodes a value once, and tells it from another at the same revision', async () => {
  const { etcd, open, putAll } = await scene();
  const pod = (uid: string) => jsonObject('v1', 'Pod', { metadata: { uid } });
  const decrypt = vi.fn((_key, value: Buffer, decode) =>
    decode(value.subarray(value.indexOf('{'))),
  );
  const paths = KEYS.map((key) => `pods/${key}`);
  const keys = paths.map((path) => `/registry/${path}`);
  await putAll(keys, `k8s:enc:aescbc:v1:key1:${pod('one')}`);
  const { source, asked } = counting(open());
  const registry = new Registry(source, '/registry/', { decryption: { decrypt } as never });
  const revision = await etcd.revision();
  await registry.getAll(paths, revision);
  const [object] = (await registry.getAll(paths, revision)).values();
  expect(object).toMatchObject({ path: paths[0], uid: 'one', revision });
  expect(decrypt).toHaveBeenCalledTimes(paths.length);
  expect(asked.alone).toBe(0);
  const merged = object && { ...object.keyValue, value: Buffer.from(pod('other')) };
  expect(merged && registry.objectOf(merged, 1)).toMatchObject({ uid: 'other', revision: 1 });
});

import { afterAll, beforeAll, expect, it } from 'vitest';
import { Client } from '../../src/client/client.js';
import { searchChange } from '../../src/client/feed/change-search.js';
import { prefixRange } from '../../src/client/request-fields.js';
import { operation } from '../../src/client/transactions.js';
import { ClusterSource } from '../../src/tools/sources/cluster-source.js';
import { findRegistryPrefix } from '../../src/tools/sources/selected-objects.js';
import { describeReleases } from '../support/describe-releases.js';
import { allocatedBytes } from '../support/etcd-allocations.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { until } from '../support/until.js';
import { change, clientOf, linkTo } from '../tools/cluster/mirror/scene.js';

const KEYS = 1000;
const VALUE = 'x'.repeat(30_000);
const MAX_BYTES = (KEYS * VALUE.length) / 3;

// Before 3.7, etcd loads the values of a range even if only the keys are asked for.
describeReleases('a probe loads few of the values', [6], (release) => {
  const range = prefixRange('/k/');
  let etcd: RealEtcd;
  let client: Client;

  beforeAll(async () => {
    etcd = await startRealEtcd({ release, flags: ['--unsafe-no-fsync'] });
    client = new Client({ endpoints: [etcd.endpoint] });
    for (let first = 0; first < KEYS; first += 40) {
      const keys = Array.from({ length: 40 }, (_, at) => `/k/key-${first + at}`);
      await client.kv.txn({ success: keys.map((key) => operation.put({ key, value: VALUE })) });
    }
    await change(client, '/k/kube/namespaces/default=', '/other=1', '/other=2', '/other=3');
    // This makes etcd commit these writes now, and not while a test counts its allocations.
    await client.maintenance.hash();
  });

  afterAll(async () => {
    client?.close();
    await etcd?.stop();
  });

  it('to find that a range has not changed lately', async () => {
    const revision = (await client.get('/other'))?.modRevision ?? 0;
    const search = { caller: client.caller, callOptions: () => ({}), range, revision };
    const bytes = await allocatedBytes(etcd, async () => {
      expect(await searchChange({ ...search, after: revision - 2 })).toBe('unchanged');
    });
    expect(bytes).toBeLessThan(MAX_BYTES);
  });

  it('to find a registry behind many other keys', async () => {
    const source = new ClusterSource({ client, name: '' });
    const bytes = await allocatedBytes(etcd, async () => {
      expect(await findRegistryPrefix([{ source }], undefined)).toBe('/k/kube/');
    });
    expect(bytes).toBeLessThan(MAX_BYTES);
  });

  it('to check the history when a watch reconnects', async () => {
    const link = await linkTo(etcd);
    const after = await client.kv.range(range);
    const watcher = clientOf(link).watch.watch({ ...range, after });
    await watcher.established;
    const { header } = watcher;
    const bytes = await allocatedBytes(etcd, async () => {
      link.switchTo(etcd.endpoint);
      await until('the watch is created again', () => watcher.header !== header);
      await client.put('/k/last', '');
      expect((await watcher[Symbol.asyncIterator]().next()).value.events).toHaveLength(1);
    });
    expect(bytes).toBeLessThan(MAX_BYTES);
  });
});

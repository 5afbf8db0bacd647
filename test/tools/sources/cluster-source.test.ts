import { expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { Client } from '../../../src/client/client.js';
import { PastEvents } from '../../../src/client/feed/past-events.js';
import { reportsProgressInOrder } from '../../../src/client/feed/releases.js';
import { startCluster, startEtcd } from '../../../src/testing.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { keyPages, prefixRange } from '../../../src/tools/sources/source.js';

it('reads pages, revisions and all changes that remain after a compaction', async () => {
  const etcd = await startEtcd();
  const client = new Client({ endpoints: [etcd.endpoint] });
  try {
    const source = new ClusterSource({ client, name: etcd.endpoint });
    expect(await source.revisions()).toEqual({ current: 1, compacted: 0 });
    const key = (name: string) => ({ key: Buffer.from(name) });
    for (let at = 0; at < 5; at++)
      await client.kv.put({ ...key(`p/${at}`), value: Buffer.from('1') });
    await client.kv.deleteRange(key('p/3'));
    await client.kv.put({ ...key('p/3'), value: Buffer.from('2') });
    await client.kv.deleteRange(key('p/4'));
    await client.kv.put(key('other'));
    await client.kv.compact({ revision: 4 });
    expect(await source.revisions()).toEqual({ current: 10, compacted: 4 });

    const range = prefixRange(Buffer.from('p/'));
    const pages = [];
    for await (const page of keyPages(source, { range, revision: 6, firstPage: 2 })) {
      pages.push(page.keyValues.map((keyValue) => String(keyValue.key)));
    }
    expect(pages).toEqual([
      ['p/0', 'p/1'],
      ['p/2', 'p/3', 'p/4'],
    ]);
    expect(await source.count(range, 6)).toBe(5);

    const changes = [];
    for await (const batch of source.changes({ range })) {
      for (const { isDelete, keyValue } of batch) {
        changes.push(`${keyValue.modRevision} ${isDelete ? '-' : '+'}${keyValue.key}`);
      }
    }
    expect(changes).toEqual(['5 +p/3', '6 +p/4', '7 -p/3', '8 +p/3', '9 -p/4']);
    const early = source.changes({ range, from: 4 });
    await expect(early.next()).rejects.toMatchObject({ reason: 'Compacted' });
  } finally {
    client.close();
    await etcd.stop();
  }
});

it('fails if the watch is served by a member that stays behind', async () => {
  const cluster = await startCluster();
  const lagging = cluster.members.find((member) => member !== cluster.leader);
  const client = new Client({ endpoints: [cluster.leader?.endpoint ?? ''] });
  const behind = new Client({ endpoints: [lagging?.endpoint ?? ''] });
  onTestFinished(async () => {
    for (const each of [client, behind]) each.close();
    await cluster.stop();
  });
  await client.put('p/a', '1');
  await behind.get('p/a');
  cluster.isolate(lagging?.name ?? '');
  await client.put('p/a', '2');
  const options = { client: behind, clock: nodeClock, callOptions: () => ({}), silenceMillis: 400 };
  const read = async () => {
    for await (const events of new PastEvents(options, prefixRange(Buffer.from('p/')), 1, 3)) {
      expect(events).toHaveLength(1);
    }
  };
  await expect(read()).rejects.toThrow(/after revision \d may be incomplete: .* nothing new/);
});

it('recognizes the releases that report watch progress too early', () => {
  const inOrder = ['3.4.25', '3.5.8', '3.5.21', '3.6.0', '3.7.1', '4.0.0', '3.5.9-rc.1'];
  const early = ['3.3.27', '3.4.23', '3.5.7'];
  expect([...inOrder, ...early].filter(reportsProgressInOrder)).toEqual(inOrder);
});

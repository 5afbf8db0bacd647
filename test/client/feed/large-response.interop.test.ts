import { expect, it, onTestFinished } from 'vitest';
import { operation } from '../../../src/index.js';
import { ClusterSource } from '../../../src/tools/sources/cluster-source.js';
import { prefixRange } from '../../../src/tools/sources/source.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { PATIENCE_MILLIS } from '../../support/patience.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { startRelay } from '../../support/tcp-relay.js';
import { clientOf } from '../../tools/cluster/mirror/scene.js';

describeReleases('a large response with old events', ALL_RELEASES, (release) => {
  it('is passed on in whole revisions, each once, although the link breaks inside it', async () => {
    const etcd = await startRealEtcd({ release });
    onTestFinished(() => etcd.stop());
    const { kv } = clientOf(etcd);
    const keys = ['a/1', 'a/2', 'a/3'];
    const success = keys.map((key) =>
      operation.put({ key: Buffer.from(key), value: Buffer.alloc(2000) }),
    );
    // After the break, more than one batch of a thousand revisions is left.
    await Promise.all(
      Array.from({ length: 1400 }, () => kv.txn({ success }, { timeoutMillis: PATIENCE_MILLIS })),
    );
    await kv.put({ key: 'b' });
    const relay = await startRelay(etcd.endpoint, { fault: 'cut once', afterBytes: 1_400_000 });
    onTestFinished(() => relay.close());
    const source = new ClusterSource({ client: clientOf(relay), name: 'etcd' });
    const batches: string[][] = [];
    for await (const batch of source.changes({ range: prefixRange(Buffer.from('a/')) })) {
      batches.push(batch.map(({ keyValue }) => `${keyValue.modRevision} ${keyValue.key}`));
    }
    const wanted = Array.from({ length: 1400 }, (_, at) => keys.map((key) => `${at + 2} ${key}`));
    expect(batches.flat()).toEqual(wanted.flat());
    expect(batches.filter(({ length }) => length % keys.length > 0)).toEqual([]);

    const stalled = await startRelay(etcd.endpoint, { fault: 'stall', afterBytes: 3_000_000 });
    onTestFinished(() => stalled.close());
    const early = new ClusterSource({ client: clientOf(stalled), name: 'etcd' });
    const changes = early.changes({ range: prefixRange(Buffer.from('a/')) });
    // Half of the first response is enough for its first revisions.
    expect((await changes.next()).value[0].keyValue.modRevision).toBe(2);
    await changes.return(undefined);
  });
});

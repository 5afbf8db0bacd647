import { expect, it, onTestFinished } from 'vitest';
import {
  InterruptedError,
  type Revision,
  RevisionFeed,
} from '../../../src/client/feed/revision-feed.js';
import { type Client, operation } from '../../../src/index.js';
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

/** Returns the parts of one revision. */
async function partsOf({ caller }: Client, revision: number): Promise<Revision[]> {
  const options = { range: 'every-revision', after: revision - 1, inParts: true } as const;
  const parts: Revision[] = [];
  for await (const taken of new RevisionFeed(caller, options)) {
    parts.push(...taken);
    if (parts.at(-1)?.isComplete) break;
  }
  return parts;
}

describeReleases('a mass deletion', ALL_RELEASES, (release) => {
  it('is cut by the client, and by etcd only if it exceeds the limit of a message', async () => {
    const etcd = await startRealEtcd({ release });
    onTestFinished(() => etcd.stop());
    const client = clientOf(etcd);
    const keys = Array.from({ length: 1000 }, (_, at) => `a/${1000 + at}`.padEnd(4000, 'x'));
    for (let at = 0; at < keys.length; at += 100)
      await client.kv.txn({
        success: keys.slice(at, at + 100).map((key) => operation.put({ key })),
      });
    const { header } = await client.kv.deleteRange(prefixRange(Buffer.from('a/')));
    const revision = header?.revision ?? 0;
    const expectAllKeys = (parts: readonly Revision[]) => {
      expect(parts.length).toBeGreaterThan(1);
      expect(parts.flatMap(({ events }) => events.map(({ kv }) => `${kv?.key}`))).toEqual(keys);
    };

    expectAllKeys(await partsOf(client, revision));
    // One message confirms the watch, and one has all events.
    await expect
      .poll(async () => {
        const page = await (await fetch(`http://${etcd.endpoint}/metrics`)).text();
        return /^grpc_server_msg_sent_total\{grpc_method="Watch".* (\d+)$/m.exec(page)?.[1];
      })
      .toBe('2');

    const limited = clientOf(etcd, { maxReceiveBytes: 3_000_000 });
    await expect(partsOf(limited, revision)).rejects.toBeInstanceOf(InterruptedError);
    expectAllKeys(await partsOf(limited, revision));

    // If the fragments are too large too, the caller learns the reason.
    const tiny = clientOf(etcd, { maxReceiveBytes: 1000 });
    await expect(partsOf(tiny, revision)).rejects.toBeInstanceOf(InterruptedError);
    await expect(partsOf(tiny, revision)).rejects.toThrow('larger than max');
    await expect(partsOf(tiny, revision)).rejects.not.toBeInstanceOf(InterruptedError);
  });
});

import { expect, it, onTestFinished } from 'vitest';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { keepsCompactedDeletions } from '../../../src/client/feed/releases.js';
import { RevisionFeed } from '../../../src/client/feed/revision-feed.js';
import { CompactedError, EventType, followRange, prefixRange } from '../../../src/index.js';
import { Mirror } from '../../../src/tools/cluster/mirror/plain-mirror.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { until } from '../../support/until.js';
import { change, clientOf, contentsOf, linkTo, server } from '../../tools/cluster/mirror/scene.js';

describeReleases('a compaction at the very revision of a deletion', ALL_RELEASES, (release) => {
  async function scene() {
    const etcd = await startRealEtcd({ release });
    onTestFinished(() => etcd.stop());
    const direct = clientOf(etcd);
    const link = await linkTo(etcd);
    await change(direct, 'a/gone=1', 'a/kept=1');
    return {
      direct,
      client: clientOf(link),
      isWhole: keepsCompactedDeletions((await direct.maintenance.status()).version),
      /** Happens while the reader has no connection. */
      async deleteAndCompact() {
        link.switchTo(undefined);
        const { header } = await direct.kv.deleteRange({ key: 'a/gone' });
        await direct.kv.compact({ revision: header?.revision ?? 0, physical: true });
        await change(direct, 'a/last=1');
        link.switchTo(etcd.endpoint);
      },
    };
  }

  it.each([1, 2])('leaves no deleted key with followRange after %i updates', async (updates) => {
    const { direct, client, deleteAndCompact } = await scene();
    const copy = new Set<string>();
    let count = 0;
    for await (const update of followRange(client, prefixRange('a/'))) {
      if (update.type === 'keys') copy.clear();
      for (const { key } of update.type === 'keys' ? update.kvs : []) copy.add(`${key}`);
      for (const { type, kv } of update.type === 'events' ? update.events : []) {
        copy[type === EventType.DELETE ? 'delete' : 'add'](`${kv?.key}`);
      }
      if (copy.has('a/last')) break;
      if (++count === updates) await deleteAndCompact();
      else if (count < updates) await change(direct, 'a/kept=2');
    }
    expect([...copy].sort()).toEqual(['a/kept', 'a/last']);
  });

  it('ends a plain mirror, unless the release sends the deletion', async () => {
    const { direct, client, isWhole, deleteAndCompact } = await scene();
    const to = await server();
    const prefix = Buffer.from('a/');
    const sides = { source: client, destination: to.client, prefix, destinationPrefix: prefix };
    const mirror = new Mirror({ ...sides, maxTxnOps: 128, clock: nodeClock });
    const ended = mirror.copyChanges((await mirror.copyKeys()) + 1).catch((error) => error);
    await change(direct, 'a/kept=2');
    await until('the change is copied', async () => (await to.contents()).includes('a/kept=2'));
    await deleteAndCompact();
    if (!isWhole) return expect(await ended).toBeInstanceOf(CompactedError);
    await until('the last key is copied', async () => (await to.contents()).includes('a/last=1'));
    expect(await to.contents()).toEqual(await contentsOf(direct));
  });

  it('is lost history for an exact copy', async () => {
    const { direct, deleteAndCompact } = await scene();
    await deleteAndCompact();
    const feed = new RevisionFeed(direct.caller, { range: 'every-revision', after: 3 });
    await expect(feed.take()).rejects.toBeInstanceOf(CompactedError);
  });
});

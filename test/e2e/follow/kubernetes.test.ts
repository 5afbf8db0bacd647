import { expect, it, onTestFinished } from 'vitest';
import { hasKubernetes, startControlPlane } from '../../support/control-plane.js';
import { hasRealEtcd } from '../../support/real-etcd.js';
import { until } from '../../support/until.js';
import { command, promote, startFollower, startSource } from './scene.js';

const PODS = '/api/v1/namespaces/default/pods';
const EVENTS = '/api/v1/namespaces/default/events';

const pod = (name: string) => ({
  metadata: { name },
  spec: { containers: [{ name: 'main', image: 'example.test/app' }] },
});
const event = (name: string) => ({
  metadata: { name },
  involvedObject: { kind: 'Pod', namespace: 'default', name: 'a' },
});

it.skipIf(!hasKubernetes)(
  'pods and events move to a cluster of their own while apiservers use both sides',
  async () => {
    const source = await startSource(hasRealEtcd ? 'etcd' : 'etcdkit');
    const prefixes = '--follow-prefix=/registry/pods/,/registry/events/';
    const follower = await startFollower(source.endpoint, [prefixes]);
    const startPlane = async (...apiserverFlags: string[]) => {
      const etcdUrls = [`http://${source.endpoint}`];
      const plane = await startControlPlane({ etcdUrls, apiserverFlags });
      onTestFinished(() => plane.stop());
      return plane;
    };
    const old = await startPlane();
    await old.api.create(PODS, pod('a'));
    await old.api.create(EVENTS, event('a'));
    const moved = await startPlane(
      `--etcd-servers-overrides=/pods#${follower.url},/events#${follower.url}`,
      '--etcd-compaction-interval=2s',
    );
    await moved.api.create(PODS, pod('b'));
    await moved.api.create(EVENTS, event('b'));
    await old.api.patch(`${PODS}/b`, { metadata: { labels: { changed: 'there' } } });
    const [pods, events] = [await old.api.list(PODS), await old.api.list(EVENTS)];
    expect(await moved.api.list(PODS)).toEqual(pods);
    await old.stop();

    await until(
      'the cluster is promoted',
      async () => (await promote(follower.endpoint)).exitCode === 0,
    );
    expect(await command(follower.endpoint, 'delete-moved', '--yes')).toMatchObject({
      exitCode: 0,
    });
    expect(await source.client.list('/registry/pods/')).toEqual([]);
    expect([await moved.api.list(PODS), await moved.api.list(EVENTS)]).toEqual([pods, events]);
    // The apiserver uses the lease of the earlier event again.
    await moved.api.create(EVENTS, event('c'));
    await moved.api.delete(`${PODS}/a`);
    expect(await moved.api.list(PODS)).toEqual(pods.slice(1));
    expect((await follower.client.maintenance.status()).errors).toEqual([]);
    await follower.clock.advance('62m');
    await until('the events expire', async () => (await moved.api.list(EVENTS)).length === 0);
  },
);

import { expect, it, onTestFinished } from 'vitest';
import { readClientList } from '../../../src/client/client-loads.js';
import { hasKubernetes, startControlPlane } from '../../support/control-plane.js';
import { until } from '../../support/until.js';
import { limitedMember } from './support.js';

const RATE = 1;
const LEASES = '/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases';

it.skipIf(!hasKubernetes)(
  'a limit on /registry/events/ leaves the leases of nodes unharmed',
  async () => {
    const rule = `{name: events, prefix: /registry/events/, method: Txn, requests-per-second: ${RATE}}`;
    const { etcd, connect } = await limitedMember(rule);
    const plane = await startControlPlane({ etcdUrls: [etcd.url] });
    onTestFinished(() => plane.stop());
    const { api } = plane;
    for (const name of ['default', 'kube-node-lease']) {
      await until(`${name} exists`, async () => {
        return (await api.send('GET', `/api/v1/namespaces/${name}`)).status === 200;
      });
    }
    await api.create(LEASES, { metadata: { name: 'node' }, spec: { holderIdentity: 'node' } });

    const began = performance.now();
    let stored = 0;
    const refusals: string[] = [];
    let isFlooding = true;
    const flood = Array.from({ length: 6 }, async () => {
      while (isFlooding) {
        const { status, body } = await api.send('POST', '/api/v1/namespaces/default/events', {
          metadata: { generateName: 'noise-' },
          involvedObject: { kind: 'Pod', namespace: 'default', name: 'noisy' },
        });
        if (status === 201) stored++;
        else refusals.push(body);
      }
    });
    await until('events are stored and refused', () => stored > 0 && refusals.length > 0);
    const renewals: number[] = [];
    for (let at = 1; at <= 30; at++) {
      const patch = { spec: { leaseTransitions: at } };
      renewals.push((await api.send('PATCH', `${LEASES}/node`, patch)).status);
    }
    isFlooding = false;
    await Promise.all(flood);

    expect(new Set(renewals)).toEqual(new Set([200]));
    expect(refusals.filter((body) => !body.includes('too many requests'))).toEqual([]);
    expect(stored).toBeLessThanOrEqual(2 + (RATE * (performance.now() - began)) / 1000);
    const client = connect();
    expect(await client.list('/registry/events/default/noise-')).toHaveLength(stored);
    // The rule has admitted only events, so no renewal has waited for it. They are counted in the
    // store, because the apiserver may write events of its own at any time.
    await until('the rule has admitted as many writes as the events have', async () => {
      const events = await client.list('/registry/events/');
      const writes = events.reduce((sum, { version }) => sum + Number(version), 0);
      const { rules } = await readClientList(client, () => ({}));
      expect(rules[0]?.refused).toBeGreaterThanOrEqual(refusals.length);
      expect(rules.map(({ matched, refused }) => matched - refused)).toEqual([writes]);
      return true;
    });
  },
);

import { describe, expect, it } from 'vitest';
import { silentLogger } from '../../../src/base/logger.js';
import { nodeClock } from '../../../src/base/platform/time/node-clock.js';
import { connectDiscovery } from '../../../src/cli/connection/discovery-store.js';
import type { ServiceDiscovery } from '../../../src/member/bootstrap/cluster-discovery.js';
import { planMember } from '../../../src/member/bootstrap/plan-member.js';
import { clusterFromDiscovery } from '../../../src/member/bootstrap/v3-discovery.js';
import { hasRealEtcd, startRealEtcd } from '../../support/real-etcd.js';
import { refusingEndpoint } from '../../support/refusing-endpoint.js';
import {
  bootstrap,
  cluster,
  DISCOVERY_MEMBERS as MEMBERS,
  DISCOVERY_SETTINGS as SETTINGS,
  DISCOVERY_SIZE_KEY as SIZE_KEY,
} from './support.js';

describe('a member that joins a running cluster', () => {
  it.skipIf(!hasRealEtcd)('joins a real etcd cluster that has added it', async () => {
    const own = `http://${await refusingEndpoint()}`;
    const etcd = await startRealEtcd();
    try {
      const url = `http://127.0.0.1:${etcd.ports.peer}`;
      const added = etcd.ctl(['member', 'add', 'one', `--peer-urls=${own}`]).toString();
      const [, id, clusterId] = /Member\s+(\w+) added to cluster\s+(\w+)/.exec(added) ?? [];
      const plan = await planMember(
        cluster({ one: [own], real: [url] }, { state: 'existing' }),
        bootstrap(),
      );
      expect(plan.memberId.toString(16)).toBe(id);
      expect(plan.clusterId.toString(16)).toBe(clusterId);
      expect(plan.remotes).toHaveLength(2);
    } finally {
      await etcd.stop();
    }
  });
});

describe('the discovery service', () => {
  it.skipIf(!hasRealEtcd)('can be a real etcd', async () => {
    const etcd = await startRealEtcd();
    try {
      etcd.ctl(['put', SIZE_KEY, '2']);
      const settings = { ...SETTINGS, endpoints: [`http://${etcd.endpoint}`] };
      const options = {
        clock: nodeClock,
        logger: silentLogger,
        connectDiscovery: async (asked: ServiceDiscovery) => connectDiscovery(asked),
      };
      const first = clusterFromDiscovery(settings, options, { id: '1', text: 'a=http://a:1' });
      const second = clusterFromDiscovery(settings, options, { id: '2', text: 'b=http://b:1' });
      expect(Object.fromEntries(await first)).toEqual(Object.fromEntries(await second));
      expect([...(await first).keys()].sort()).toEqual(['a', 'b']);
      expect(etcd.ctl(['get', `${MEMBERS}1`, '--print-value-only']).toString()).toBe(
        'a=http://a:1\n',
      );
      await expect(
        clusterFromDiscovery(settings, options, { id: '3', text: 'c=http://c:1' }),
      ).rejects.toThrow('discovery: cluster is full');
    } finally {
      await etcd.stop();
    }
  });
});

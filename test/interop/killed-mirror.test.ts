import { describe, it, onTestFinished } from 'vitest';
import { hasRealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { scaled } from '../support/scale.js';
import { expectEqualAfterKills } from '../tools/cluster/mirror/killed-mirror.js';
import { server } from '../tools/cluster/mirror/scene.js';

const KILLS = scaled(3);

async function real() {
  const etcd = await startRealEtcd();
  onTestFinished(() => etcd.stop());
  return etcd;
}

describe.skipIf(!hasRealEtcd)(
  `a mirror that is killed ${KILLS} times under load ends equal to its source`,
  () => {
    it('out of a real etcd', async () =>
      expectEqualAfterKills(await real(), await server(), KILLS));
    it('into a real etcd', async () => expectEqualAfterKills(await server(), await real(), KILLS));
  },
);

import { describe, expect, it } from 'vitest';
import { scaledSeeds } from '../support/scale.js';
import { seededRandom } from '../support/seeded-random.js';
import { pick } from './profile.js';
import { onNewCluster } from './scenario.js';
import { running } from './scene.js';

const SEEDS = scaledSeeds(40);
const DEFAULT_LIMITS = {};
/** etcd's batch interval, and the time of a message and a commit on a good disk. */
const ETCD_WINDOW_MILLIS = 100 + 20;

/** Writes at a light rate, kills all members, and forces a new cluster on one of them. */
function forceAfterKill(seed: number, members: number, quietMillis: number): Promise<void> {
  const random = seededRandom(seed);
  return onNewCluster(
    async (scene, all) => {
      for (const { disk } of all) disk.batchLimits = DEFAULT_LIMITS;
      await scene.serve(...all);
      const writes = 25 + random.integer(10);
      for (let count = 0; count < writes; count++) {
        await scene.sleep(50 + random.integer(200));
        // The simulator loses some answers, but never the write.
        await scene.write(pick(random, all));
      }
      await scene.sleep(quietMillis);
      scene.switchOff(pick(random, ['keep', 'lose'] as const), ...all);

      const survivor = pick(random, all);
      for (const other of all) if (other !== survivor) other.abandon();
      survivor.forcesNewCluster = true;
      await scene.serve(survivor);
      expect(running(survivor).store.currentRevision).toBe(1 + writes);
      expect(running(survivor).cluster.members()).toHaveLength(1);
    },
    { seed, members },
  );
}

describe('--force-new-cluster after a kill', () => {
  it.each(SEEDS)('keeps every write that a sole voter has acknowledged (seed %i)', (seed) =>
    forceAfterKill(seed, 1, 0),
  );

  it.each(SEEDS)('keeps the writes that etcd would keep in a cluster (seed %i)', (seed) =>
    forceAfterKill(seed, 3, ETCD_WINDOW_MILLIS),
  );
});

import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';
import { appliedIndexOf } from '../../src/tools/files/database/applied-index.js';
import { AcknowledgedLoad, clientWriter } from '../support/acknowledged-load.js';
import type { ClusterMember } from '../support/cluster-processes.js';
import { testCluster, untilWritten } from '../support/cluster-test.js';
import { databaseOf, RECOVERED, timesLogged } from '../support/damaged-member.js';
import { damageLog, LOG_DAMAGES } from '../support/log-damage.js';
import { hasRealEtcd, MAIN_RELEASE, realRelease } from '../support/real-programs.js';
import { SEED, scaled } from '../support/scale.js';
import { seededRandom } from '../support/seeded-random.js';

/** Number of damages in all clusters together. */
const DAMAGES = scaled(12);

const CLUSTERS = [
  { peers: 'etcdkit', kinds: 'ooo', release: MAIN_RELEASE, share: 1 / 2 },
  { peers: 'etcd', kinds: 'orr', release: MAIN_RELEASE, share: 1 / 3 },
  { peers: 'etcd 3.4', kinds: 'orr', release: realRelease(4), share: 1 / 6 },
];

for (const [number, { peers, kinds, release, share }] of CLUSTERS.entries()) {
  const count = Math.ceil(DAMAGES * share);
  it.skipIf(kinds.includes('r') && (!hasRealEtcd || release === undefined))(
    `a member beside ${peers} recovers from ${count} random damages to its log, and no write is lost`,
    async () => {
      const random = seededRandom(SEED * CLUSTERS.length + number);
      const cluster = await testCluster({ kinds, release, flags: ['--snapshot-count=50'] });
      const ours = cluster.members.filter(({ kind }) => kind === 'ours');
      const loads: AcknowledgedLoad[] = [];
      let recovered = 0;
      for (let round = 0; round < count; round++) {
        const victim = ours[random.integer(ours.length)] as ClusterMember;
        if (round % 3 === 0) await cluster.moveLeader(victim);
        const load = new AcknowledgedLoad(`round ${round}/`);
        loads.push(load);
        load.add(clientWriter(victim.client), 2);
        try {
          await untilWritten(cluster, load, 40);
          await victim.end(random.integer(3) === 0 ? 'SIGTERM' : 'SIGKILL');
        } finally {
          await load.stop();
        }
        const applied = await appliedIndexOf(nodeFs, databaseOf(victim));
        const kind = LOG_DAMAGES[(round + 2 * number) % LOG_DAMAGES.length] ?? 'zeroed block';
        const log = join(victim.dataDir, 'member/wal');
        const damage = await damageLog(nodeFs, log, kind, applied, random);
        expect(damage).toBeDefined();
        for (const member of cluster.members) member.log = '';

        victim.start([`--initial-cluster=${cluster.initialCluster}`]);
        await victim.untilServing();
        await victim.until(`has recovered from: ${damage}`, () => victim.log.includes(RECOVERED));
        recovered += timesLogged(victim, RECOVERED);
        await cluster.requireEqualHashes();
        expect(cluster.running, damage).toHaveLength(3);
        await load.verify(victim.client);
        expect(readdirSync(victim.dataDir).length).toBeLessThanOrEqual(4);
      }
      for (const { client } of cluster.members) for (const load of loads) await load.verify(client);
      expect(recovered).toBe(count);
      const writes = loads.reduce((sum, load) => sum + load.acknowledgedCount, 0);
      console.log(`beside ${peers}: ${recovered} recoveries, ${writes} acknowledged writes`);
    },
  );
}

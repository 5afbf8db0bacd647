import { expect, it } from 'vitest';
import { finishLoad, testCluster, testLoad, untilWritten } from '../../support/cluster-test.js';

const WRITES = 20;

it('three members keep all acknowledged writes when their leader is killed', async () => {
  const cluster = await testCluster({ kinds: 'ooo' });
  const load = testLoad(cluster, 1);
  await untilWritten(cluster, load, WRITES);

  const leader = await cluster.leader();
  expect(await leader.end('SIGKILL')).toBe('SIGKILL');
  await cluster.untilLed(cluster.running, leader);
  await untilWritten(cluster, load, WRITES);

  leader.start();
  await leader.untilServing();
  expect(await finishLoad(cluster, load)).toContain('on 3 members');
});

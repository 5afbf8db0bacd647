import { expect, it } from 'vitest';
import { clientWriter, writeMany } from '../../support/acknowledged-load.js';
import { finishLoad, testCluster, testLoad, untilWritten } from '../../support/cluster-test.js';

/** Number of acknowledged writes between two membership changes. */
const WRITES = 50;
/** Number of entries that the follower misses. */
const BEHIND = 50_000;

it('grows from one to five members through learners, and shrinks to three, under load', async () => {
  // Disable the strict check, which would refuse each change until all members have been
  // connected for five seconds.
  const flags = ['--strict-reconfig-check=false'];
  const cluster = await testCluster({ kinds: 'o', flags });
  const load = testLoad(cluster);
  for (let size = 2; size <= 5; size++) {
    const member = await cluster.grow(cluster.client(), 'ours');
    load.add(clientWriter(member.client));
    await untilWritten(cluster, load, WRITES);
  }
  const { members } = await cluster.client().cluster.memberList();
  expect(members.map(({ isLearner }) => isLearner)).toEqual([false, false, false, false, false]);
  for (const isLeader of [true, false]) {
    const leader = await cluster.leader();
    const leaving = isLeader ? leader : cluster.members.find((member) => member !== leader);
    if (leaving === undefined) throw new Error('there is no follower');
    const staying = cluster.members.filter((member) => member !== leaving);
    await cluster.shrink(cluster.client(staying), leaving);
    await untilWritten(cluster, load, WRITES);
  }
  const end = await finishLoad(cluster, load);
  expect(cluster.running).toHaveLength(3);
  console.info(`grown to 5, shrunk to 3: ${end}`);
});

it('replaces a dead member under load', async () => {
  const cluster = await testCluster({ kinds: 'ooo' });
  const load = testLoad(cluster);
  const dead = await cluster.leader();
  await untilWritten(cluster, load, WRITES);
  await dead.end('SIGKILL');
  const client = cluster.client(cluster.members.filter((member) => member !== dead));
  await cluster.shrink(client, dead);
  const member = await cluster.grow(client, 'ours', 'successor');
  load.add(clientWriter(member.client));
  await untilWritten(cluster, load, WRITES);
  console.info(`a dead member replaced: ${await finishLoad(cluster, load)}`);
});

it(`sends a snapshot to a follower that is ${BEHIND} entries behind, under load`, async () => {
  // A leader that steps down on a busy machine would fail the writes.
  const flags = [
    '--snapshot-count=5000',
    '--snapshot-catchup-entries=1000',
    '--election-timeout=3000',
  ];
  const cluster = await testCluster({ kinds: 'ooo', flags });
  const leader = await cluster.leader();
  const behind = cluster.members.find((member) => member !== leader);
  if (behind === undefined) throw new Error('there is no follower');
  await behind.end('SIGKILL');
  const start = performance.now();
  await writeMany(leader.client, BEHIND);
  const writtenMillis = performance.now() - start;
  const load = testLoad(cluster);
  await untilWritten(cluster, load, WRITES);
  behind.start();
  await behind.untilServing();
  const caughtUpMillis = performance.now() - start - writtenMillis;
  await untilWritten(cluster, load, WRITES);
  const end = await finishLoad(cluster, load);
  expect(behind.log).toMatch(/"applied snapshot"/);
  console.info(
    `${BEHIND} entries written in ${Math.round(writtenMillis)} ms, caught up in ${Math.round(caughtUpMillis)} ms: ${end}`,
  );
});

import { expect, it } from 'vitest';
import {
  type AcknowledgedLoad,
  clientWriter,
  etcdctlWriter,
} from '../../support/acknowledged-load.js';
import {
  type ClusterMember,
  type ClusterProcesses,
  ELECTION_MILLIS,
} from '../../support/cluster-processes.js';
import { finishLoad, testCluster, testLoad, untilWritten } from '../../support/cluster-test.js';
import type { PeerNetwork } from '../../support/peer-network.js';
import { hasRealEtcd } from '../../support/real-etcd.js';
import { RecordedWatch } from '../../support/recorded-watch.js';
import { scaled } from '../../support/scale.js';

const ROUNDS = scaled(8);
const CUTS = Math.ceil((2 * ROUNDS) / 5);
/** Longest time in ms until there is a new leader, if the first election has a winner. */
const ELECTION_BOUND = 3 * ELECTION_MILLIS;
/**
 * Longest additional time in ms for each election without a winner. Each such election raises the
 * term by one.
 */
const LOST_ELECTION_BOUND = 2 * ELECTION_MILLIS;
/** Longest time in ms for which a busy machine holds up a process. */
const STALL_MILLIS = 10_000;
/**
 * Number of acknowledged writes that each round waits for, both before and after the leader is
 * lost.
 */
const WRITES_PER_ROUND = 50;

/**
 * Writes through each member, through all members, and with the real etcdctl if it is installed.
 */
function startLoad(cluster: ClusterProcesses): AcknowledgedLoad {
  const load = testLoad(cluster);
  load.add(clientWriter(cluster.client()), 2);
  if (hasRealEtcd) load.add(etcdctlWriter(cluster.endpoints));
  return load;
}

/** How long it took until another member was the leader, and how long it may take, in ms. */
interface Election {
  readonly millis: number;
  readonly boundMillis: number;
}

/** Makes the leader unavailable, and waits until another member is the leader. */
async function loseLeader(
  cluster: ClusterProcesses,
  leader: ClusterMember,
  lose: () => Promise<unknown>,
  boundMillis = ELECTION_BOUND,
): Promise<Election> {
  const others = cluster.members.filter((member) => member !== leader);
  const [before] = await Promise.all(others.map((member) => member.status()));
  await lose();
  const start = performance.now();
  const next = await cluster.untilLed(others, leader);
  const millis = performance.now() - start;
  const { raftTerm } = await next.status();
  const lostElections = raftTerm - (before?.raftTerm ?? 0) - 1;
  return { millis, boundMillis: boundMillis + lostElections * LOST_ELECTION_BOUND };
}

/** One election may be late, because the machine stalls or a pre-vote fails, which takes no term. */
function expectInTime(elections: readonly Election[]): void {
  const late = elections.filter(({ millis, boundMillis }) => millis >= boundMillis);
  expect(late.length, JSON.stringify(late)).toBeLessThanOrEqual(1);
  for (const { millis, boundMillis } of late)
    expect(millis).toBeLessThan(boundMillis + STALL_MILLIS);
}

function summary(elections: readonly Election[]): string {
  const sorted = elections.map(({ millis }) => Math.round(millis)).sort((a, b) => a - b);
  return `new leader after ${sorted[0]} to ${sorted.at(-1)} ms, median ${sorted[sorted.length >> 1]}`;
}

it(`loses no acknowledged write and no event while ${ROUNDS} leaders are killed`, async () => {
  const cluster = await testCluster({ kinds: 'ooo' });
  const load = startLoad(cluster);
  const watch = new RecordedWatch(cluster.client(), 'load/');
  const elections: Election[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    const leader = await cluster.leader();
    await untilWritten(cluster, load, WRITES_PER_ROUND);
    elections.push(await loseLeader(cluster, leader, () => leader.end('SIGKILL')));
    await untilWritten(cluster, load, WRITES_PER_ROUND);
    leader.start();
    await leader.untilServing();
  }
  const end = await finishLoad(cluster, load);
  await watch.verify(load.acknowledged);
  expectInTime(elections);
  console.info(`${ROUNDS} kills: ${summary(elections)}; ${end}`);
});

/** A way to disconnect a leader that keeps running. */
interface Way {
  readonly cut: (network: PeerNetwork, leader: string, others: readonly string[]) => void;
  /** Longest time in ms until there is another leader. */
  readonly boundMillis: number;
}

const WAYS: readonly [Way, ...Way[]] = [
  { cut: (network, leader) => network.isolate(leader, 'silent'), boundMillis: ELECTION_BOUND },
  { cut: (network, leader) => network.isolate(leader, 'broken'), boundMillis: ELECTION_BOUND },
  {
    cut: (network, leader, others) => {
      for (const other of others) network.cut(leader, other, 'silent');
    },
    boundMillis: ELECTION_BOUND,
  },
  {
    // The leader steps down within two election timeouts after it stops receiving messages from a
    // majority. Until then the followers still receive its heartbeats and don't start an election.
    cut: (network, leader, others) => {
      for (const other of others) network.cut(other, leader, 'silent');
    },
    boundMillis: ELECTION_BOUND + 2 * ELECTION_MILLIS,
  },
];

it(`loses no acknowledged write and no event while ${CUTS} leaders are disconnected`, async () => {
  const cluster = await testCluster({ kinds: 'ooo', hasNetwork: true });
  const { network } = cluster;
  if (network === undefined) throw new Error('there is no network');
  const load = startLoad(cluster);
  const watch = new RecordedWatch(cluster.client(), 'load/');
  const elections: Election[] = [];
  for (let round = 0; round < CUTS; round++) {
    const leader = await cluster.leader();
    const others = cluster.members.filter((member) => member !== leader);
    const { cut, boundMillis } = WAYS[round % WAYS.length] ?? WAYS[0];
    await untilWritten(cluster, load, WRITES_PER_ROUND);
    const lose = async () =>
      cut(
        network,
        leader.name,
        others.map(({ name }) => name),
      );
    elections.push(await loseLeader(cluster, leader, lose, boundMillis));
    await untilWritten(cluster, load, WRITES_PER_ROUND);
    network.heal();
    await leader.untilServing();
  }
  const end = await finishLoad(cluster, load);
  await watch.verify(load.acknowledged);
  expectInTime(elections);
  console.info(`${CUTS} cuts: ${summary(elections)}; ${end}`);
});

/** A running member is ready only while it can serve, and alive as long as a restart would not help. */

import { expect, it, onTestFinished } from 'vitest';
import { AlarmType } from '../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { HealthCheckResponse_ServingStatus as Serving } from '../../src/protocol/proto/gen/health/v1/health.js';
import { SERVICES } from '../../src/protocol/proto/services.js';
import { nodePlatform } from '../../src/server/platform.js';
import { startCluster, type TestCluster } from '../../src/testing.js';
import { startTestProxy } from '../support/grpc-proxy.js';
import { freePort } from '../support/loopback.js';
import { PATIENCE_MILLIS } from '../support/patience.js';
import { refusingEndpoint } from '../support/refusing-endpoint.js';
import { startMember } from '../support/start-member.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { clientOf } from '../tools/cluster/mirror/scene.js';

const ACTIVATE = 1;
const PROBES = [
  '/health',
  '/health?exclude=NOSPACE',
  '/health?serializable=true',
  '/livez',
  '/livez/serializable_read',
  '/readyz',
  '/readyz?exclude=linearizable_read',
  '/readyz/data_corruption',
  '/readyz/linearizable_read',
  '/readyz/non_learner',
  '/readyz/serializable_read',
];
const NEED_QUORUM = ['/health', '/health?exclude=NOSPACE', '/readyz', '/readyz/linearizable_read'];

/** Returns the probes that a member answers with 503. */
async function failing(endpoint: string, probes = PROBES): Promise<string[]> {
  const failed = probes.map(async (path) => {
    const response = await fetch(`http://${endpoint}${path}`);
    expect([200, 503], await response.text()).toContain(response.status);
    return response.ok ? [] : [path];
  });
  return (await Promise.all(failed)).flat();
}

/** Like {@link failing}, and lets the time pass that a read waits for a quorum. */
async function failingInTime({ clock }: TestCluster, endpoint: string): Promise<string[]> {
  let isAnswered = false;
  const pass = async (): Promise<void> => {
    while (!isAnswered) await clock.advance('1s');
  };
  const answer = failing(endpoint).finally(() => {
    isAnswered = true;
  });
  return (await Promise.all([answer, pass()]))[0];
}

const eventually = (endpoint: string) =>
  expect.poll(() => failing(endpoint), { timeout: PATIENCE_MILLIS });

async function serve(...flags: string[]) {
  const server = await startMember({
    dataDirectory: await tempDir(),
    flags: ['--unsafe-no-fsync', ...flags],
    platform: nodePlatform,
    logger: undefined,
  });
  onTestFinished(() => server.stop());
  const [endpoint = ''] = server.clientAddresses;
  return { server, endpoint, client: clientOf({ endpoint }) };
}

it.each(['leader', 'follower'])('a %s that is cut off is alive, but not ready', async (role) => {
  const cluster = await startCluster();
  onTestFinished(() => cluster.stop());
  const [cut = expect.fail('there is no such member')] = cluster.members.filter(
    (member) => (member === cluster.leader) === (role === 'leader'),
  );
  await eventually(cut.endpoint).toEqual([]);

  cluster.isolate(cut.name);
  // At first the member still knows a leader, and only the missing quorum shows.
  expect(await failingInTime(cluster, cut.endpoint)).toEqual(NEED_QUORUM);
  await until('it knows no leader', async () => {
    await cluster.clock.advance('1s');
    return (await clientOf(cut).maintenance.status()).leader === 0n;
  });
  expect(await failingInTime(cluster, cut.endpoint)).toEqual(NEED_QUORUM);
  for (const { endpoint } of cluster.members) {
    if (endpoint !== cut.endpoint) await eventually(endpoint).toEqual([]);
  }

  cluster.heal();
  await eventually(cut.endpoint).toEqual([]);
});

it('NOSPACE leaves a member ready and CORRUPT does not, on its port for metrics too', async () => {
  const { server, endpoint, client } = await serve('--listen-metrics-urls=http://127.0.0.1:0');
  const expectFailing = async (probes: string[]): Promise<void> => {
    for (const each of [endpoint, ...server.metricsAddresses])
      expect(await failing(each)).toEqual(probes);
  };
  // An alarm stops the writes of the whole cluster, whichever member it names.
  const raise = (alarm: AlarmType) =>
    client.maintenance.alarm({ action: ACTIVATE, memberID: 7n, alarm });
  await raise(AlarmType.NOSPACE);
  await expectFailing(['/health', '/health?serializable=true']);
  await raise(AlarmType.CORRUPT);
  await expectFailing([
    '/health',
    '/health?exclude=NOSPACE',
    '/health?serializable=true',
    '/readyz',
    '/readyz?exclude=linearizable_read',
    '/readyz/data_corruption',
  ]);
  await client.maintenance.alarmDisarmAll();
  await expectFailing([]);
});

it('a learner is not ready until it is promoted', async () => {
  const [voterUrl, learnerUrl] = [await freePort(), await freePort()].map(
    (port) => `http://127.0.0.1:${port}`,
  );
  const named = (name: string, url = '') => [
    `--name=${name}`,
    `--listen-peer-urls=${url}`,
    `--initial-advertise-peer-urls=${url}`,
  ];
  const { client } = await serve(...named('a', voterUrl), `--initial-cluster=a=${voterUrl}`);
  const { member } = await client.cluster.memberAdd({
    peerURLs: [learnerUrl ?? ''],
    isLearner: true,
  });
  const { endpoint } = await serve(
    ...named('b', learnerUrl),
    `--initial-cluster=a=${voterUrl},b=${learnerUrl}`,
    '--initial-cluster-state=existing',
  );
  await eventually(endpoint).toEqual([
    '/readyz',
    '/readyz?exclude=linearizable_read',
    '/readyz/non_learner',
  ]);
  await until('it is promoted', () => client.cluster.memberPromote(member?.ID ?? 0n).then(Boolean));
  await eventually(endpoint).toEqual([]);
});

it('a standby is not ready before it has a copy', async () => {
  const { endpoint } = await serve(`--follow=${await refusingEndpoint()}`);
  expect(await failing(endpoint)).toEqual(NEED_QUORUM);
});

it.each([
  [true, Serving.NOT_SERVING],
  [false, Serving.SERVING],
])('with StopGRPCServiceOnDefrag=%s, a defragmentation has status %d', async (gate, status) => {
  const { server, client } = await serve(`--feature-gates=StopGRPCServiceOnDefrag=${gate}`);
  const check = async () => (await client.caller.call(SERVICES.health.check, {})).status;
  const during: Serving[] = [];
  server.member.defragment = async () => void during.push(await check());
  await client.maintenance.defragment();
  expect([...during, await check()]).toEqual([status, Serving.SERVING]);
});

it('a proxy is healthy only while its cluster answers', async () => {
  const { server, endpoint } = await serve();
  const proxy = await startTestProxy(endpoint);
  onTestFinished(() => proxy.close());
  const probes = ['/health', '/proxy/health'];
  await until('it is healthy', async () => (await failing(proxy.address, probes)).length === 0);
  await server.stop();
  expect(await failing(proxy.address, ['/health'])).toEqual(['/health']);
});

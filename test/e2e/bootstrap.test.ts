import { rmSync } from 'node:fs';
import { afterEach, describe, expect, it } from 'vitest';
import { binaryPath } from '../support/binary.js';
import { type EtcdProcess, spawnEtcd } from '../support/etcd-process.js';
import { freePort } from '../support/loopback.js';
import { startRealCluster } from '../support/real-cluster.js';
import { hasRealEtcd, type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { runBinary } from '../support/run-binary.js';
import { tempDir } from '../support/temp-dir.js';

const OURS: readonly [string, ...string[]] = [process.execPath, binaryPath('etcd')];

const cleanUps: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});

function spawn(dataDir: string, flags: readonly string[]): EtcdProcess {
  const etcd = spawnEtcd(dataDir, flags);
  cleanUps.push(() => etcd.kill('SIGKILL'));
  return etcd;
}

async function ctl(endpoint: string, ...argv: readonly string[]): Promise<string> {
  const { stdout } = await runBinary('etcdctl', [`--endpoints=${endpoint}`, ...argv]);
  return stdout.toString();
}

const peerFlags = (port: number) => [
  `--listen-peer-urls=http://127.0.0.1:${port}`,
  `--initial-advertise-peer-urls=http://127.0.0.1:${port}`,
];

/** Restarts a stopped member in its data directory. */
async function restart({ dataDir, ports }: RealEtcd, ...flags: readonly string[]) {
  const etcd = spawn(dataDir, [...peerFlags(ports.peer), ...flags]);
  return { etcd, outcome: await etcd.ready };
}

describe('--force-new-cluster', () => {
  async function forceOneOfThree(options: Parameters<typeof startRealCluster>[1]) {
    const cluster = await startRealCluster(3, options);
    cleanUps.push(() => cluster.stop());
    await ctl(cluster.endpoints, 'put', 'key', 'survives');
    const survivor = cluster.members[1];
    if (survivor === undefined) throw new Error('there are no three members');
    // The read shows that this member has applied the write.
    expect(await ctl(survivor.endpoint, 'get', 'key', '--print-value-only')).toBe('survives\n');
    const identity = /"cluster_id":(\d+),"member_id":(\d+)/;
    const before = identity.exec(await ctl(survivor.endpoint, 'get', 'key', '-w', 'json'));
    for (const member of cluster.members) await member.kill();

    const { etcd, outcome } = await restart(survivor, '--force-new-cluster');
    expect(outcome).toBe('serving');
    const forced = identity.exec(await ctl(etcd.endpoint, 'get', 'key', '-w', 'json'));
    expect(forced?.slice(1)).toEqual(before?.slice(1));
    expect((await ctl(etcd.endpoint, 'member', 'list')).trim().split('\n')).toHaveLength(1);
    await ctl(etcd.endpoint, 'put', 'key', 'goes on');
    await etcd.kill('SIGKILL');

    const again = await restart(survivor);
    expect(again.outcome).toBe('serving');
    expect(await ctl(again.etcd.endpoint, 'get', 'key', '--print-value-only')).toBe('goes on\n');
    expect((await ctl(again.etcd.endpoint, 'member', 'list')).trim().split('\n')).toHaveLength(1);
  }

  it('turns one of three members into a new cluster', () => forceOneOfThree({ program: OURS }));

  it.skipIf(!hasRealEtcd)('turns a member of a real etcd cluster into a new cluster', () =>
    forceOneOfThree({ flags: [] }),
  );
});

describe('a member that lost its data', () => {
  it('refuses to start as a new member', async () => {
    const cluster = await startRealCluster(2, { program: OURS });
    cleanUps.push(() => cluster.stop());
    const [one, two] = cluster.members;
    if (one === undefined || two === undefined) throw new Error('there are no two members');
    await two.kill();
    rmSync(two.dataDir, { recursive: true });
    const { etcd } = await restart(
      two,
      '--name=m1',
      `--initial-cluster=m0=http://127.0.0.1:${one.ports.peer},m1=http://127.0.0.1:${two.ports.peer}`,
    );
    const { code, stderr } = await etcd.exit;
    expect(code).toBe(1);
    expect(stderr).toMatch(
      /"msg":"discovery failed","error":"member [0-9a-f]+ has already been bootstrapped"/,
    );
  });
});

describe('a discovery service', () => {
  it('connects its members, and refuses those that come too late', async () => {
    const service = await startRealEtcd({ program: OURS });
    cleanUps.push(() => service.stop());
    await ctl(service.endpoint, 'put', '/_etcd/registry/token/_config/size', '2');
    const start = async (name: string) =>
      spawn(await tempDir(), [
        `--name=${name}`,
        ...peerFlags(await freePort()),
        '--discovery-token=token',
        `--discovery-endpoints=http://${service.endpoint}`,
      ]);
    const members = [await start('one'), await start('two')];
    expect(await Promise.all(members.map(({ ready }) => ready))).toEqual(['serving', 'serving']);
    const [one, two] = members.map(({ endpoint }) => endpoint);
    await ctl(one ?? '', 'put', 'key', 'value');
    expect(await ctl(two ?? '', 'get', 'key', '--print-value-only')).toBe('value\n');

    const late = await (await start('three')).exit;
    expect(late.code).toBe(1);
    expect(late.stderr).toContain('"msg":"failed to bootstrap; discovery token was already used"');
    expect(late.stderr).toContain('failed to join discovery cluster (discovery: cluster is full)');
    expect(late.stderr).toContain('do not reuse discovery token; generate a new one');
  });
});

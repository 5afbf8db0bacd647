import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Client } from '../../src/client/client.js';
import Doctor from '../../src/commands/doctor.js';
import MaintainDefrag from '../../src/commands/maintain/defrag.js';
import MaintainRecoverSpace from '../../src/commands/maintain/recover-space.js';
import Top from '../../src/commands/top.js';
import WalReplay from '../../src/commands/wal/replay.js';
import { startCluster, type TestCluster } from '../../src/testing.js';
import { withClient } from '../support/etcd-contents.js';
import { startLoadBalancer } from '../support/load-balancer.js';
import { PATIENT_DIAL } from '../support/patience.js';
import { type RealEtcd, startRealEtcd } from '../support/real-etcd.js';
import { hasRealEtcd } from '../support/real-programs.js';
import { startBinary } from '../support/run-binary.js';
import { runCommand } from '../support/run-command.js';
import { startEtcd } from '../support/start-etcd.js';

const VALUE_BYTES = 100_000;

/** Some of the fields that `top -w json` prints for a member. */
interface MemberRecord {
  readonly name: string;
  readonly failure?: string;
  readonly problems: readonly string[];
}

/** Overwrites a key until the database is full. Fails if that takes more than `count` writes. */
async function fill(client: Client, count: number): Promise<void> {
  for (let at = 0; at < count; at++) {
    const put = client.kv.put({ key: Buffer.from('/app/key'), value: Buffer.alloc(VALUE_BYTES) });
    if (
      (await put.then(
        () => 'written',
        () => 'full',
      )) === 'full'
    )
      return;
  }
  throw new Error('the database is not full');
}

describe('a cluster without space', () => {
  let cluster: TestCluster;
  let client: Client;

  beforeAll(async () => {
    cluster = await startCluster({ flags: ['--quota-backend-bytes=4000000'] });
    client = new Client({ endpoints: cluster.endpoints });
    await fill(client, 100);
  });
  afterAll(async () => {
    client?.close();
    await cluster?.stop();
  });

  it('accepts writes again after the printed plan is carried out, with a login and one endpoint', async () => {
    const { auth, kv } = client;
    await auth.userAdd({ name: 'root', password: 'secret' });
    await auth.userGrantRole('root', 'root');
    await auth.enable();
    const argv = ['--endpoints', cluster.endpoints[0] ?? '', '--user', 'root:secret', PATIENT_DIAL];

    const plan = await runCommand(MaintainRecoverSpace, argv, {
      stdin: 'n\n',
      errorIsTerminal: true,
    });
    expect(plan.stdout).toMatch(/^\/app\/ +100 kB +\d\.\d MB$/m);
    expect(plan).toMatchObject({
      exitCode: 1,
      stderr: expect.stringMatching(/nothing was changed/),
    });

    const { stdout } = await runCommand(MaintainRecoverSpace, [...argv, '--yes', '-w', 'json']);
    const { result } = JSON.parse(stdout);
    expect(result.done.map(({ action }: { action: string }) => action)).toEqual([
      'compact',
      'defragment',
      'defragment',
      'move-leader',
      'defragment',
      'disarm',
    ]);
    expect(result).toMatchObject({ remaining: [], freed_bytes: expect.any(Number) });
    expect(result.freed_bytes).toBeGreaterThan(3 * 3_000_000);
    const root = new Client({ endpoints: cluster.endpoints, user: 'root', password: 'secret' });
    await root.kv.put({ key: Buffer.from('after') });
    await root.auth.disable();
    root.close();
    expect((await kv.range({ key: Buffer.from('after') })).count).toBe(1);
  });

  it('is examined and maintained through a load balancer', async () => {
    const balancer = await startLoadBalancer(cluster.endpoints);
    onTestFinished(() => balancer.close());
    const argv = ['--endpoints', balancer.endpoint];
    const diagnosis = await runCommand(Doctor, [...argv, '-w', 'json']);
    // On a busy machine, the defragmentations of earlier tests are past incidents.
    const { incidents: _, checks, ...present } = JSON.parse(diagnosis.stdout);
    expect(present).toEqual({ healthy: true, verdicts: [], omissions: [] });
    expect(checks[0]).toMatchObject({ name: 'quorum', state: 'ok' });
    const defragmented = await runCommand(MaintainDefrag, [...argv, '--min-free=0%', '--yes']);
    expect(defragmented).toMatchObject({ exitCode: 0, stdout: expect.stringContaining('Done: ') });
    const spared = await runCommand(MaintainDefrag, [...argv, '--min-free=100%']);
    expect(spared.stdout).toContain('Left out: m2: too little of its database is free.\n');
    expect((await runCommand(MaintainDefrag, [...argv, 'm2', '--yes'])).exitCode).toBe(128);
    const top = await runCommand(Top, [...argv, '--interval=500ms', '-w', 'json']);
    const problems = JSON.parse(top.stdout).members.map(
      ({ name, failure, problems }: MemberRecord) => ({ name, failure, problems }),
    );
    expect(problems).toEqual(['m1', 'm2', 'm3'].map((name) => ({ name, problems: [] })));
  });

  it('is not touched while a member is down', async () => {
    const [first, second] = cluster.members;
    await second?.stop();
    const argv = ['--endpoints', first?.endpoint ?? '', '--command-timeout=500ms', '--yes'];
    const { stderr, exitCode } = await runCommand(MaintainDefrag, argv);
    expect(exitCode).toBe(1);
    expect(stderr).toMatch(/^Error: m2 cannot be reached: .*connection refused/m);
  });
});

describe.skipIf(!hasRealEtcd)('a real etcd without space', () => {
  let etcd: RealEtcd;
  beforeAll(async () => {
    etcd = await startRealEtcd({ flags: ['--quota-backend-bytes=4000000'] });
  });
  afterAll(() => etcd?.stop());

  it('accepts writes again', async () => {
    const client = new Client({ endpoints: [etcd.endpoint] });
    await fill(client, 100);
    const argv = ['--endpoints', etcd.endpoint];
    const recovered = await runCommand(MaintainRecoverSpace, argv, {
      stdin: 'y\n',
      errorIsTerminal: true,
    });
    expect(recovered).toMatchObject({ exitCode: 0, stdout: expect.stringContaining('disarmed') });
    await client.kv.put({ key: Buffer.from('after') });
    client.close();
  });

  it('keeps its alarm, and the command fails, if the current keys fill it', async () => {
    // Under the quota, it would depend on etcd's timing how many of the keys are accepted.
    const roomy = await startRealEtcd();
    onTestFinished(() => roomy.stop());
    const value = Buffer.alloc(1_000_000);
    await withClient(roomy.endpoint, async ({ kv }) => {
      for (let at = 0; at < 6; at++) await kv.put({ key: `/files/${at}`, value });
    });
    await roomy.terminate();
    const { dataDir, ports } = roomy;
    const etcd = await startRealEtcd({ dataDir, ports, flags: ['--quota-backend-bytes=4000000'] });
    onTestFinished(() => etcd.stop());
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(() => client.close());
    await fill(client, 100);
    const argv = ['--endpoints', etcd.endpoint, '--yes'];
    const { stderr, exitCode } = await runCommand(MaintainRecoverSpace, argv);
    expect(stderr).toContain('is still full');
    expect(exitCode).toBe(1);
    expect((await client.maintenance.alarmList()).alarms).toHaveLength(1);
    const { stdout } = await runCommand(MaintainDefrag, [...argv, '--min-free=90%']);
    expect(stdout).toContain('No member has 90% free');
  });

  it('has a log that can be followed', async () => {
    const following = startBinary('etcdkit', ['wal', 'follow', etcd.dataDir, '--key=new']);
    const writing = setInterval(() => etcd.ctl(['put', 'new', 'x']), 200);
    try {
      await following.until('"key_text":"new"');
    } finally {
      clearInterval(writing);
    }
    following.child.kill('SIGINT');
    const { stdout, stderr, exitCode } = await following.done;
    expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
    expect(JSON.parse(stdout.toString().split('\n')[0] ?? '')).toMatchObject({ kind: 'put' });
  });

  it('has a log that can be replayed to another cluster', async () => {
    etcd.ctl([
      'put',
      'job',
      '1',
      `--lease=${/lease (\S+)/.exec(`${etcd.ctl(['lease', 'grant', '60'])}`)?.[1]}`,
    ]);
    etcd.ctl(['txn'], 'mod("job") != "0"\n\nput job 2\n\n\n');
    const other = await startEtcd();
    const client = new Client({ endpoints: [other.endpoint] });
    try {
      const argv = [etcd.dataDir, '--to', other.endpoint];
      const { stdout, stderr, exitCode } = await runCommand(WalReplay, [...argv, '--rate=5000']);
      expect({ stderr, exitCode }).toEqual({ stderr: '', exitCode: 0 });
      expect(stdout).toMatch(/^\d+ requests? in /);
      expect(stdout).toContain('1 compaction');
      const { kvs } = await client.kv.range({ key: Buffer.from('job') });
      expect(kvs).toMatchObject([{ version: 2, value: Buffer.from('2') }]);
      const itself = await runCommand(WalReplay, [etcd.dataDir, '--to', etcd.endpoint]);
      expect(itself.stderr).toContain('is the cluster that wrote this WAL');
    } finally {
      client.close();
      await other.stop();
    }
  });
});

import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { mapInParallel } from '../../../src/base/chunks.js';
import { Client } from '../../../src/client/client.js';
import { Permission, Permission_Type } from '../../../src/protocol/proto/gen/authpb/auth.js';
import { describeReleases } from '../../support/describe-releases.js';
import { PATIENT_FLAGS } from '../../support/patience.js';
import { startRealEtcd } from '../../support/real-etcd.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { etcdkit } from '../stored-state/support.js';

const times = (count: number): number[] => Array.from({ length: count }, (_, at) => at);
const rowsOf = (text: string): string[] =>
  text
    .trim()
    .split('\n')
    .map((line) => line.trim().replace(/ +/g, ' '));

describeReleases('a program that leaks leases', ['main'], (release) => {
  it('shows in the summary and to the doctor, and the WAL names its user', async () => {
    const etcd = await startRealEtcd({ release, flags: ['--unsafe-no-fsync', '--bcrypt-cost=4'] });
    onTestFinished(() => etcd.stop());
    const connect = (user?: string): Client => {
      const login = user && { user, password: 'secret' };
      const client = new Client({ endpoints: [etcd.endpoint], ...login });
      onTestFinished(() => client.close());
      return client;
    };
    const { auth } = connect();
    for (const name of ['root', 'alice', 'patroni']) {
      await auth.userAdd({ name, password: 'secret' });
      await auth.roleAdd(name);
      await auth.userGrantRole(name, name);
    }
    const range = { key: Buffer.from('/service/'), rangeEnd: Buffer.from('/service0') };
    await auth.roleGrantPermission(
      'patroni',
      Permission.create({ permType: Permission_Type.READWRITE, ...range }),
    );
    await auth.enable();
    const access = `--endpoints=${etcd.endpoint} --user=root:secret ${PATIENT_FLAGS.join(' ')}`;
    const verdicts = async () =>
      JSON.parse((await etcdkit(`doctor ${etcd.dataDir} ${access} -w=json`)).stdout).verdicts;

    const [patroni, alice] = [connect('patroni'), connect('alice')];
    await mapInParallel(times(200), 50, async (at) => {
      const { ID } = await patroni.lease.grant({ TTL: 1800 });
      await patroni.put(`/service/db/members/${at}`, 'up', { lease: ID });
    });
    expect(await verdicts()).toEqual([]);
    await mapInParallel(times(8000), 200, () => alice.lease.grant({ TTL: 86_400 }));

    const live = await etcdkit(`lease list --summary ${access}`);
    expect(rowsOf(live.stdout), live.stderr).toEqual([
      '8,200 leases; 8,000 of them have no key.',
      'LEASES TTL KEYS PREFIX',
      '8,000 1d 0',
      '200 30m 200 /service/db/members/',
    ]);
    expect(live).toMatchObject({ exitCode: 0, stderr: expect.stringContaining('--from DATA_DIR') });

    const [verdict, ...others] = await verdicts();
    expect([verdict.id, others]).toEqual(['leaked-leases', []]);
    expect(verdict.evidence.join()).toMatch(
      /of 8,200 leases have no key, by a random sample.*TTL of 1d/,
    );
    const named = [
      '8,200 leases; 8,000 of them have no key.',
      'LEASES TTL KEYS GRANTED BY PREFIX',
      '8,000 1d 0 alice',
      '200 30m 200 patroni /service/db/members/',
    ];
    const advised = await etcdkit(verdict.next[0].command.replace(/^etcdkit /, ''));
    expect(rowsOf(advised.stdout), advised.stderr).toEqual(named);

    const asAlice = access.replace('root:', 'alice:');
    const ofAlice = JSON.parse((await etcdkit(`doctor ${asAlice} -w=json`)).stdout);
    expect(ofAlice.verdicts, JSON.stringify(ofAlice)).toMatchObject([{ id: 'leaked-leases' }]);

    const snapshot = join(await tempDir(), 'snapshot.db');
    await etcdkit(`snapshot save ${snapshot} ${access}`);
    expect((await etcdkit(`lease list --summary --from=${snapshot}`)).stdout).toBe(live.stdout);
    await etcd.kill();
    expect(rowsOf((await etcdkit(`lease list --summary --from=${etcd.dataDir}`)).stdout)).toEqual(
      named,
    );
  });
});

describeReleases('a client that leaks watchers', ['main'], (release) => {
  it('is reported by the doctor', async () => {
    const etcd = await startRealEtcd({ release });
    onTestFinished(() => etcd.stop());
    const client = new Client({ endpoints: [etcd.endpoint] });
    onTestFinished(() => client.close());
    for (const at of times(10_000)) client.watch.watch({ key: `/jobs/${at}` });
    const metrics = async () => (await fetch(`http://${etcd.endpoint}/metrics`)).text();
    await until('all are open', async () => (await metrics()).includes('watcher_total 10000\n'));
    const { stdout } = await etcdkit(`doctor ${etcd.endpoint} ${PATIENT_FLAGS.join(' ')} -w=json`);
    expect(JSON.parse(stdout).verdicts).toMatchObject([
      {
        id: 'leaked-watchers',
        evidence: expect.arrayContaining([
          expect.stringContaining('10,000 watchers in 1 watch stream'),
        ]),
      },
    ]);
  });
});

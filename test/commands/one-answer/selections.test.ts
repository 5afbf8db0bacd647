import { expect, it } from 'vitest';
import { Client } from '../../../src/client/client.js';
import { jsonObject } from '../../support/kubernetes-objects.js';
import { runLine } from '../../support/run-command.js';
import { tempDir } from '../../support/temp-dir.js';
import { writeMember } from '../../tools/replay/written-member.js';
import { startMember } from '../past/support.js';
import { etcdkit } from '../stored-state/support.js';

const LEASE = '/registry/leases/shop/web';
const leaseMember = () =>
  writeMember([`put ${LEASE} ${jsonObject('coordination.k8s.io/v1', 'Lease')}`]);

it('wal grep takes KIND/NAME after a source that is an argument', async () => {
  const { path } = await leaseMember();
  expect((await etcdkit(`wal grep -n shop ${path} lease/web`)).stdout).toContain(LEASE);
  expect((await etcdkit(`wal grep -n shop ${path} lease/other`)).exitCode).toBe(1);
});

it('wal grep says that --kind lease means no Kubernetes object', async () => {
  const { path } = await leaseMember();
  const { stderr } = await etcdkit(`wal grep -n shop --kind lease --from=${path}`);
  const advised = await etcdkit(`wal grep -n shop ${/--kind leases/.exec(stderr)} --from=${path}`);
  expect([advised.stdout, advised.stderr]).toEqual([expect.stringContaining(LEASE), '']);
});

it("wal grep --user finds that user's logins and no others, or says what a WAL lacks", async () => {
  const directory = await tempDir();
  const { client, endpoints, stop } = await startMember(directory, ['--bcrypt-cost=4']);
  for (const name of ['root', 'monitor']) await client.auth.userAdd({ name, password: 'pw' });
  await client.auth.userGrantRole('root', 'root');
  await client.auth.enable();
  for (const user of ['root', 'monitor']) {
    const other = new Client({
      endpoints: [endpoints.replace('--endpoints=', '')],
      user,
      password: 'pw',
    });
    await other.lease.list();
    other.close();
  }
  await stop();
  const { stdout } = await etcdkit(`wal grep --user monitor --summary --from=${directory}`);
  expect(stdout.match(/authenticate \w+/g)).toEqual(['authenticate monitor']);
  const nobody = await etcdkit(`wal grep --user nobody --from=${directory}`);
  expect([nobody.stderr, nobody.exitCode]).toEqual([expect.stringContaining('no reads'), 1]);
});

it('history says that --user selects nothing, unless it is clearly a login', async () => {
  const { path } = await leaseMember();
  const said = async (user: string) =>
    `${(await runLine('etcdkit', ['history', LEASE, `--from=${path}`, `--user=${user}`], { stdin: 'pw\n' })).stderr}`;
  expect(await said('alice')).toContain('selects no changes');
  expect(await said('alice:pw')).not.toContain('selects no changes');
});

it.each(['get', 'grep Lease', 'history', 'wal grep', 'data du', 'diff --rev=1 --to=2'])(
  '%s says if no object matches, and only then',
  async (line) => {
    const { path } = await leaseMember();
    const said = async (name: string) =>
      (await etcdkit(`${line} -n shop lease/${name} --from=${path}`)).stderr;
    expect(await said('other')).toContain('no Kubernetes object');
    expect(await said('web')).not.toContain('no Kubernetes object');
  },
);

it('wal grep proves a nested put by the row that a compaction has kept', async () => {
  const requests = ['put /old x', 'put /a x', 'either /old /key kept', 'put /old y', 'compact 5'];
  const { path } = await writeMember(requests, { logFrom: 12 });
  const { stdout } = await etcdkit(`wal grep /key --summary --fields --from=${path}`);
  // Both branches have the same put, and a compacted revision may have had further rows.
  expect(stdout).toMatch(/ 4 {2}put \/key and maybe 1 more write/);
});

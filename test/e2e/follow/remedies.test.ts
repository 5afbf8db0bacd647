import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { describe, expect, it, onTestFinished } from 'vitest';
import {
  AlarmRequest_AlarmAction,
  AlarmType,
} from '../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { type ClusterMember, ClusterProcesses } from '../../support/cluster-processes.js';
import { ALL_RELEASES, describeReleases } from '../../support/describe-releases.js';
import { REAL_ENVIRONMENT } from '../../support/real-programs.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { output, run } from '../bad-day/scene.js';
import {
  ALL,
  command,
  promote,
  SOURCES,
  startFollower,
  startOurs,
  startSource,
  untilError,
} from './scene.js';

it('backs up a standby whose source is gone, and calls the backup doubtful', async () => {
  const source = await startOurs(['--initial-cluster-token=source']);
  await source.client.put('/k', '1');
  const standby = await startFollower(source.endpoint);
  await source.stop();
  const to = await tempDir();
  const backup = await run('backup run', [`--endpoints=${standby.endpoint}`, `--to=${to}`]);
  expect(backup).toMatchObject({
    exitCode: 1,
    stderr: expect.stringContaining('the standby could not catch up with its source'),
  });
  const { name } = JSON.parse(await output('backup list', to, '-w=json'));
  expect(await output('get', '/k', `--from=${to}/${name}`)).toBe('/k\n1\n');
});

it('recovers the space of a full standby, and leaves the history of the source', async () => {
  const source = await startSource();
  const flags = ['--quota-backend-bytes=2000000'];
  const { client, endpoint } = await startFollower(source.endpoint, flags, { storage: 'disk' });
  await until('the standby is full', async () => {
    await source.client.put('/k', 'x'.repeat(60_000));
    await client.get('/k').catch(() => {});
    return (await client.maintenance.alarmList()).alarms.length > 0;
  });
  await source.client.put('/last', '1');
  await untilError(client, /the database is full.*maintain recover-space/);
  await expect(client.get('/last')).rejects.toThrow('the database is full');
  await expect(client.delete('/k')).rejects.toThrow('the database is full');
  expect(await command(endpoint, 'maintain recover-space', '--yes')).toMatchObject({
    exitCode: 0,
    stdout: expect.stringContaining('is compacted alone'),
  });
  await until('it follows again', async () => !!(await client.get('/last')));
  expect((await source.client.kv.range({ key: '/k', revision: 2 })).count).toBe(1);
});

describe.each(SOURCES)('a cluster that follows %s', (kind) => {
  it('deletes the moved keys at a full source, and does not report that as late writes', async () => {
    const { client: source, endpoint } = await startSource(kind);
    for (const key of ['/a/1', '/a/2', '/b/1', '/kept']) await source.put(key, '1');
    const follower = await startFollower(endpoint, ['--follow-prefix=/a/,/b/']);
    const { ACTIVATE: action } = AlarmRequest_AlarmAction;
    const fill = () => source.maintenance.alarm({ action, memberID: 1n, alarm: AlarmType.NOSPACE });
    await fill();
    expect((await promote(follower.endpoint)).stderr).toContain('the source is full');
    await command(endpoint, 'alarm disarm');
    expect(await promote(follower.endpoint)).toMatchObject({ exitCode: 0 });
    await fill();
    const deleted = await command(follower.endpoint, 'delete-moved', '--yes');
    expect(deleted.stdout).toContain('Deleted 3 keys');
    expect((await source.kv.range(ALL)).kvs.map(({ key }) => `${key}`)).toEqual(['/kept']);
    await command(endpoint, 'alarm disarm');
    await source.put('/b/late', '1');
    await untilError(follower.client, /source has accepted writes .*have: \/b\/late$/);
    // A new leader looks at the same revisions again, when the source is no longer full.
    await follower.restart();
    await untilError(follower.client, /source has accepted writes .*have: \/b\/late$/);
  });
});

describeReleases('a snapshot of a standby that etcd has restored', ALL_RELEASES, (release) => {
  it('serves as an independent cluster', async () => {
    const source = await startSource();
    await source.client.put('/k', '1');
    const standby = await startFollower(source.endpoint);
    const parent = await tempDir();
    const [snapshot, directory] = [join(parent, 'standby.db'), join(parent, 'restored')];
    await command(standby.endpoint, 'snapshot save', snapshot);
    const argv = ['snapshot', 'restore', snapshot, `--data-dir=${directory}`];
    await promisify(execFile)(release.filesProgram, argv, { env: REAL_ENVIRONMENT });
    const { client } = await startOurs([], { storage: { directory } });
    expect((await client.put('/k', '2')).header?.revision).toBe(3);
  });
});

// etcd 3.6 refuses the database of any 3.7 cluster. Older releases do not check the version.
describeReleases('a snapshot of a standby on which etcd runs', ['main', 5, 4], (release) => {
  it('can be joined while etcd serves it', async () => {
    const source = await startSource();
    await source.client.put('/k', '1');
    const standby = await startFollower(source.endpoint);
    const parent = await tempDir();
    const snapshot = join(parent, 'standby.db');
    await command(standby.endpoint, 'snapshot save', snapshot);
    const cluster = await ClusterProcesses.plan(parent, { kinds: 'ro', release });
    onTestFinished(() => cluster.stop());
    const [real, ours] = cluster.members as [ClusterMember, ClusterMember];
    const alone = `--initial-cluster=${real.name}=${real.peerUrl}`;
    const own = [`--name=${real.name}`, `--initial-advertise-peer-urls=${real.peerUrl}`, alone];
    const argv = ['snapshot', 'restore', snapshot, `--data-dir=${real.dataDir}`, ...own];
    await promisify(execFile)(release.filesProgram, argv, { env: REAL_ENVIRONMENT });
    real.start([alone]);
    await real.untilServing();
    ours.start([`--join=${real.endpoint}`]);
    await ours.until('has joined', () => ours.log.includes('joined the cluster'));
    expect((await ours.client.put('/k', '2')).header?.revision).toBe(3);
  });
});

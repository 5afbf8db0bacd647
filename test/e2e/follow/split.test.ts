import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { operation } from '../../../src/client/transactions.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { run } from '../bad-day/scene.js';
import {
  ALL,
  clientOf,
  command,
  promote,
  SOURCES,
  startFollower,
  startOurs,
  startSource,
  untilError,
  untilHealthy,
  watched,
} from './scene.js';

const PODS = '--follow-prefix=/pods/';
const put = (key: string, value: string) =>
  operation.put({ key: Buffer.from(key), value: Buffer.from(value) });

describe.each(SOURCES)('a cluster that follows %s', (kind) => {
  it('has the keys with their revisions, versions, history and leases', async () => {
    const { endpoint, client: source } = await startSource(kind);
    const { ID: lease } = await source.lease.grant({ TTL: 600 });
    await source.put('/pods/a', '1');
    await source.put('/pods/gone', '1');
    await source.put('/nodes/a', '1');
    await source.delete('/pods/gone');
    await source.put('/pods/a', '2');
    await source.kv.compact({ revision: 6 });
    await source.kv.txn({ success: [put('/nodes/b', '1'), put('/pods/b', '1')] });
    await source.put('/pods/a', '3', { lease });
    const { client, endpoint: own } = await startFollower(endpoint, [PODS], { storage: 'disk' });
    await source.put('/pods/c', '1', { lease });
    await source.put('/nodes/c', '1');

    const { header, kvs } = await client.kv.range(ALL);
    expect(kvs).toEqual(await source.list('/pods/'));
    expect(header?.revision).toBe(10);
    expect(`${(await client.kv.range({ key: '/pods/a', revision: 7 })).kvs[0]?.value}`).toBe('2');
    await expect(client.kv.range({ key: '/pods/a', revision: 5 })).rejects.toThrow('compacted');
    expect(await client.lease.timeToLive({ ID: lease })).toMatchObject({ grantedTTL: 600 });
    const { stdout } = await command(own, 'endpoint status', '-w=json');
    expect(JSON.parse(stdout)[0].Status.follow).toMatchObject({ phase: 'following' });
    expect((await command(own, 'endpoint status', '-w=table')).stdout).toMatch(
      /FOLLOW[\s\S]*following: \/pods\/ of 127.*; lag \d+ revisions?/,
    );
  });

  it('forwards writes, leases, locks and compactions, and refuses other keys', async () => {
    const { endpoint, client: source } = await startSource(kind);
    const { client, endpoint: own } = await startFollower(endpoint, [PODS]);
    const { ID: lease } = await client.lease.grant({ TTL: 600 });
    const { header } = await client.put('/pods/a', '1', { lease });
    expect(header?.clusterId).toBe((await client.maintenance.status()).header?.clusterId);
    const local = await client.kv.range({ key: '/pods/a', serializable: true });
    expect(local.kvs).toEqual(await source.list('/pods/'));
    expect((await client.lease.keepAliveOnce(lease)).TTL).toBe(600);
    await client.lease.revoke(lease);
    await expect(client.lease.keepAliveOnce(lease)).rejects.toThrow('lease not found');
    expect(await source.list('/pods/')).toEqual([]);
    expect((await command(own, 'lock', '/pods/lock', 'true')).exitCode).toBe(0);

    await expect(client.put('/nodes/a', '1')).rejects.toThrow('follows /pods/, and cannot write');
    const mixed = { success: [put('/pods/b', '1')], failure: [put('/nodes/a', '1')] };
    await expect(client.kv.txn(mixed)).rejects.toThrow('cannot write /nodes/a');
    await expect(client.kv.deleteRange(ALL)).rejects.toThrow('cannot write');
    expect((await source.kv.range(ALL)).count).toBe(0);

    const revision = (await client.put('compact_rev_key', '2')).header?.revision ?? 0;
    await client.kv.compact({ revision });
    for (const each of [client, source]) {
      await expect(each.kv.range({ key: '/pods/a', revision: 2 })).rejects.toThrow('compacted');
    }
    await source.put('/pods/b', '1');
    expect((await client.kv.rangeStream({ key: '/pods/b' })).count).toBe(1);
  });

  it('is promoted while a watch goes on, and then deletes the keys at the source', async () => {
    const { endpoint, client: source } = await startSource(kind);
    const follower = await startFollower(endpoint, [PODS], { storage: 'disk' });
    const { client } = follower;
    const seen = await watched(client, '/pods/');
    for (let from = 0; from < 1200; from += 100) {
      const success = Array.from({ length: 100 }, (_, at) => put(`/pods/n${from + at}`, ''));
      await source.kv.txn({ success });
    }
    const { ID: unused } = await client.lease.grant({ TTL: 120 });
    const { ID: lease } = await client.lease.grant({ TTL: 120 });
    await client.put('/pods/leased', '1', { lease });
    await source.put('/nodes/a', '1');
    expect((await command(follower.endpoint, 'delete-moved', '-y')).stderr).toContain(
      'not promoted',
    );

    const promoted = await promote(follower.endpoint);
    expect(promoted.stdout).toMatch(
      /^Promoted at revision 16 of the source. 1201 keys were compared/,
    );
    expect((await promote(follower.endpoint)).stdout).toContain('promoted already');
    const { header } = await client.put('/pods/new', '1', { lease: unused });
    expect(await source.get('/pods/new')).toBeUndefined();
    await until('the watch has the event', () => seen.length === 1202);
    expect(seen.at(-1)).toBe(`${header?.revision}:/pods/new=1`);

    const asked = await command(follower.endpoint, 'delete-moved');
    expect(asked).toMatchObject({
      exitCode: 1,
      stdout: expect.stringContaining('still has 1201 keys'),
      stderr: expect.stringContaining('nothing was changed'),
    });
    expect((await command(follower.endpoint, 'delete-moved', '--dry-run')).exitCode).toBe(0);
    const deleted = await command(follower.endpoint, 'delete-moved', '--yes');
    expect(deleted.stdout).toContain('Deleted 1201 keys');
    expect((await command(follower.endpoint, 'delete-moved')).exitCode).toBe(0);
    expect((await source.kv.range(ALL)).kvs.map(({ key }) => `${key}`)).toEqual(['/nodes/a']);

    await follower.restart();
    expect(await client.list('/pods/')).toHaveLength(1202);
    await follower.clock.advance('130s');
    await until('the leases expire', async () => (await client.list('/pods/')).length === 1200);
    expect((await client.maintenance.status()).errors).toEqual([]);
  });

  it('refuses a promotion while others write, and reports writes that come later', async () => {
    const { endpoint, client: source } = await startSource(kind);
    const { client, endpoint: own, url } = await startFollower(endpoint, [PODS]);
    const writers = new Map([
      [client, '/pods/ours'],
      [source, '/pods/theirs'],
    ]);
    const writing = (async () => {
      while (writers.size > 0) for (const [each, key] of writers) await each.put(key, '');
    })();
    const refused = await promote(own, '--quiet-time=2s');
    expect(refused.stderr).toMatch(
      /other clients still write these keys at the source: \/pods\/theirs\n/,
    );
    expect(refused.exitCode).toBe(1);
    expect(await source.list('etcdkit/')).toEqual([]);
    writers.set(source, '/nodes/theirs');
    await until('the last write is over', async () => !!(await source.get('/nodes/theirs')));
    expect(await promote(own, '--quiet-time=500ms')).toMatchObject({ exitCode: 0, stderr: '' });
    writers.clear();
    await writing;
    expect((await client.maintenance.status()).errors).toEqual([]);

    await source.put('/pods/late', '1');
    await untilError(client, /source has accepted writes .*: \/pods\/late$/);
    const metrics = async () => (await fetch(`${url}/metrics`)).text();
    await expect.poll(metrics).toContain('etcdkit_follow_late_writes 1');
    expect((await run('doctor', [own])).stdout).toContain('The former source still accepts writes');
    const kept = await command(own, 'delete-moved', '--yes');
    expect(kept.stderr).toMatch(/written at the source after the promotion.*\/pods\/late/);
    expect(await source.list('/pods/')).toHaveLength(3);
  });
});

it('applies a revision that is larger than a log entry as a whole', async () => {
  const { endpoint, client: source } = await startSource();
  await source.put('/pods/before', 'x'.repeat(50_000));
  const { client } = await startFollower(endpoint, [PODS, '--max-request-bytes=2000']);
  const seen = await watched(client, '/pods/');
  const success = Array.from({ length: 100 }, (_, at) => put(`/pods/${at}`, 'v'.repeat(500)));
  await source.kv.txn({ success });
  expect(await client.list('/pods/')).toEqual(await source.list('/pods/'));
  await until('the watch has the events', () => seen.length === 100);
});

it('promotes only one of two clusters that follow the same keys', async () => {
  const { endpoint } = await startSource();
  const pods = await startFollower(endpoint, [PODS]);
  const some = await startFollower(endpoint, ['--follow-prefix=/nodes/,/pods/a']);
  const nodes = await startFollower(endpoint, ['--follow-prefix=/nodes/']);
  expect((await promote(pods.endpoint)).exitCode).toBe(0);
  expect((await promote(some.endpoint)).stderr).toContain(
    'another cluster was promoted for /pods/',
  );
  expect((await promote(nodes.endpoint)).exitCode).toBe(0);
});

it('keeps its revision over a restart, and can be exported only after the promotion', async () => {
  const { endpoint, client: source } = await startSource();
  const directory = await tempDir();
  const storage = { directory: join(directory, 'data') };
  await source.put('/pods/a', '1');
  await source.put('/nodes/a', '1');
  const first = await startFollower(endpoint, [PODS], { storage });
  const snapshot = join(directory, 'snapshot.db');
  await command(first.endpoint, 'snapshot save', snapshot);
  await first.stop();
  const exported = await run('export', [storage.directory, join(directory, 'etcd')]);
  expect(exported.stderr).toContain('promote it first');
  await expect(startOurs([], { storage })).rejects.toThrow(
    '--follow ENDPOINTS --follow-prefix /pods/',
  );
  await expect(startOurs([`--follow=${endpoint}`], { storage })).rejects.toThrow('cannot change');

  const second = await startOurs([`--follow=${endpoint}`, PODS], { storage });
  expect((await second.client.maintenance.status()).header?.revision).toBe(3);
  await untilHealthy(second.url);
  await promote(second.endpoint);
  await second.stop();
  expect((await run('export', [storage.directory, join(directory, 'etcd')])).exitCode).toBe(0);
  const third = await startOurs([], { storage });
  expect((await third.client.put('/other', '')).header?.revision).toBe(7);

  const restored = { directory: join(directory, 'restored') };
  await run('snapshot restore', [snapshot, `--data-dir=${restored.directory}`]);
  const independent = await startOurs([], { storage: restored });
  await clientOf(independent.endpoint).put('/other', '');
  expect(await independent.client.list('/')).toHaveLength(2);
});

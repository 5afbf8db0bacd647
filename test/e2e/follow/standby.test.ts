import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import type { Client } from '../../../src/client/client.js';
import { stablePort } from '../../support/stable-port.js';
import { startSwitchedLink } from '../../support/switched-link.js';
import { tempDir } from '../../support/temp-dir.js';
import { until } from '../../support/until.js';
import { run } from '../bad-day/scene.js';
import {
  ALL,
  command,
  promote,
  startFollower,
  startOurs,
  startSource,
  untilError,
  watched,
} from './scene.js';

/** A source with two keys, and a standby that reaches it through a link. */
async function standby(flags: readonly string[] = []) {
  const source = await startSource();
  await source.client.put('/app/a', '1');
  await source.client.put('/app/b', '1');
  const link = await startSwitchedLink(source.endpoint);
  onTestFinished(() => link.close());
  const follower = await startFollower(link.endpoint, flags, { storage: 'disk' });
  const untilEqual = (other = source.client) =>
    until('the standby has the keys of the source', async () => {
      expect((await follower.client.kv.range(ALL)).kvs).toEqual((await other.kv.range(ALL)).kvs);
      return true;
    });
  return { source, link, follower, untilEqual };
}

it('has the hash of its source, and follows its compactions', async () => {
  const { source, follower } = await standby();
  await source.client.put('/app/a', '2');
  await source.client.kv.compact({ revision: 4, physical: true });
  await source.client.delete('/app/b');
  const hashOf = async ({ client }: { client: Client }) => {
    const { hash, compactRevision } = await client.maintenance.hashKv(5);
    return { hash, compactRevision };
  };
  await expect.poll(() => hashOf(follower).catch(String)).toEqual(await hashOf(source));
});

it('takes over from a lost source, and makes clients list again', async () => {
  const { source, link, follower, untilEqual } = await standby();
  const { client, endpoint } = follower;
  const seen = await watched(client, '/app/');
  await untilEqual();
  expect((await promote(endpoint, '--source-is-lost')).stderr).toContain('the source answers');
  link.switchTo(undefined);
  await source.client.put('/app/lost', '1');
  await untilError(client, /the source .* does not answer/);
  expect((await client.kv.range({ ...ALL, serializable: true })).count).toBe(2);
  expect((await client.maintenance.status()).follow?.lagMillis).toBeGreaterThan(0);
  expect((await run('doctor', [endpoint])).stdout).toContain(
    'is behind the cluster that it follows',
  );
  expect((await run('top', [endpoint, '--interval=500ms'])).stdout).toContain('BEHIND SOURCE');

  const { stdout } = await promote(endpoint, '--source-is-lost');
  expect(stdout).toContain('with the data up to revision 3 of the source');
  expect((await client.put('/app/new', '1')).header?.revision).toBe(1_000_000_006);
  await until('the watch is cancelled', () => seen.length > 0);
  expect(seen).toEqual([expect.stringContaining('compacted')]);
  link.switchTo(source.endpoint);
  await untilError(client, /source has accepted writes .*\/app\/lost/);
});

it('copies again after the source has compacted what it missed', async () => {
  const { source, link, follower, untilEqual } = await standby();
  link.switchTo(undefined);
  await source.client.delete('/app/a');
  await source.client.delete('/app/b');
  await source.client.put('/app/b', 'again');
  await source.client.kv.compact({ revision: 6 });
  link.switchTo(source.endpoint);
  await untilEqual();
  await follower.restart();
  await follower.client.put('/app/b', 'and again');
  await untilEqual();
});

it('copies again after a restore of the source, and keeps the earlier copy', async () => {
  const { source, link, follower, untilEqual } = await standby();
  const directory = await tempDir();
  await command(source.endpoint, 'snapshot save', join(directory, 'backup.db'));
  await follower.client.put('/app/after-the-backup', '1');

  const empty = await startOurs(['--initial-cluster-token=empty']);
  link.switchTo(empty.endpoint);
  await untilError(follower.client, /replaced by a cluster without these keys/);
  expect((await follower.client.kv.range({ ...ALL, serializable: true })).count).toBe(3);
  await expect(follower.client.put('/app/a', '2')).rejects.toThrow('copying');

  const storage = { directory: join(directory, 'restored') };
  await run('snapshot restore', [join(directory, 'backup.db'), `--data-dir=${storage.directory}`]);
  const restored = await startOurs([], { storage });
  link.switchTo(restored.endpoint);
  await untilEqual(restored.client);
  expect((await follower.client.put('/app/c', '1')).header?.revision).toBe(4);
  await follower.restart();
  await untilEqual(restored.client);
  const earlier = join(follower.dataDirectory ?? '', 'member', 'earlier-copy.db');
  expect((await run('diff', [earlier, follower.endpoint])).stdout).toContain('after-the-backup');
});

it('stops copying when it is full, and goes on when there is room', async () => {
  const { source, follower } = await standby(['--quota-backend-bytes=200000']);
  for (let count = 0; count < 8; count++) await source.client.put('/app/a', 'x'.repeat(60_000));
  await untilError(follower.client, /the database is full/);
  await expect(follower.client.put('/app/b', '2')).rejects.toThrow('database space exceeded');
  expect(`${(await source.client.get('/app/b'))?.value}`).toBe('1');
  const storage = { directory: await tempDir() };
  await follower.kill();
  await cp(follower.dataDirectory ?? '', storage.directory, { recursive: true });
  const larger = await startOurs([`--follow=${source.endpoint}`], { storage });
  await command(larger.endpoint, 'alarm disarm');
  await expect
    .poll(async () => (await larger.client.get('/app/a').catch(() => {}))?.version)
    .toBe(9);
});

it('says so if it follows itself, another follower, or nothing', async () => {
  const url = `http://127.0.0.1:${await stablePort()}`;
  const itself = await startOurs([`--follow=${url}`, `--listen-client-urls=${url}`]);
  await untilError(itself.client, /--follow names this cluster itself/);
  await expect(itself.client.put('/app/a', '1')).rejects.toThrow('copying the keys of its source');
  expect((await fetch(`${url}/health`)).status).toBe(503);
  const chained = await startOurs([`--follow=${url}`, '--initial-cluster-token=chained']);
  await untilError(chained.client, /the source itself follows/);

  const plain = await startOurs([], { storage: 'disk' });
  expect((await promote(plain.endpoint)).stderr).toContain('does not run with --follow');
});

it('refuses flags that do not fit, and a cluster with keys of its own', async () => {
  const { endpoint } = await startSource();
  const follow = `--follow=${endpoint}`;
  await expect(startOurs(['--follow-prefix=/a'])).rejects.toThrow('needs --follow');
  await expect(startOurs([follow, '--follow-prefix='])).rejects.toThrow('must not be empty');
  await expect(startOurs([follow, '--follow-prefix=/a/b', '--follow-prefix=/a/'])).rejects.toThrow(
    '--follow-prefix /a/b overlaps /a/',
  );
  const storage = { directory: await tempDir() };
  const used = await startOurs([], { storage });
  await used.client.put('own', '1');
  await used.stop();
  await expect(startOurs([follow], { storage })).rejects.toThrow('has keys of its own');
});

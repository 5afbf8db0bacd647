import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { tempDir } from '../../support/temp-dir.js';
import { ALL, clientOf, command, promote, startFollower, startOurs } from './scene.js';

const ARCHIVE = new URL('../../fixtures/etcdkit-4cc9200d.follow.tar.gz', import.meta.url);
const ROOT = { user: 'root', password: 'pw' };

it('goes on in the data directories of an earlier release', async () => {
  const parent = await tempDir();
  await promisify(execFile)('tar', ['-xzf', fileURLToPath(ARCHIVE), '-C', parent]);
  const storageOf = (name: string) => ({ storage: { directory: join(parent, name) } });
  const { endpoint } = await startOurs([], storageOf('source'));
  const source = clientOf(endpoint, ROOT);
  const start = (name: string, prefix: string) =>
    startFollower(
      endpoint,
      ['--follow-user=root:pw', `--follow-prefix=${prefix}`],
      storageOf(name),
    );

  const following = await start('following', '/a/');
  const client = clientOf(following.endpoint, ROOT);
  await expect(following.client.get('/a/1')).rejects.toThrow('user name is empty');
  await client.put('/a/4', '4');
  expect((await client.kv.range(ALL)).kvs).toEqual(await source.list('/a/'));
  expect((await client.maintenance.status()).follow?.savedCopies).toEqual([]);
  expect((await promote(following.endpoint, '--user=root:pw')).stdout).toContain('3 keys were');

  // Only the claim still shows that this source is the one of the earlier promotion.
  await source.kv.compact({ revision: (await source.put('/other', '3')).header?.revision ?? 0 });
  const promoted = await start('promoted', '/b/');
  const deleted = await command(promoted.endpoint, 'delete-moved', '--yes', '--user=root:pw');
  expect(deleted.stdout).toContain('Deleted 1 key');
});

/** No command replaces a file unasked, or changes a directory that a server uses. */

import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { lockFile } from '../../src/base/platform/locks/file-lock.js';
import { nodeClock } from '../../src/base/platform/time/node-clock.js';
import { defragmentDataDirectory } from '../../src/tools/files/members/defragment.js';
import { migrateDataDirectory } from '../../src/tools/files/members/migrate.js';
import { objectAt } from '../commands/kubernetes-restore/scene.js';
import { startOurs } from '../e2e/follow/scene.js';
import { tempDir } from '../support/temp-dir.js';
import { server } from '../tools/cluster/mirror/scene.js';
import { expectRefusal, run, succeed } from './support.js';

async function memberOnDisk() {
  const root = await tempDir();
  const [data, snapshot] = [join(root, 'data'), join(root, 'saved.db')];
  const etcd = await startOurs(['--initial-cluster-token=on-disk'], {
    storage: { directory: data },
  });
  await etcd.client.put('/registry/namespaces/shop', objectAt('namespaces/shop'));
  await succeed(`snapshot save ${snapshot} --endpoints=${etcd.endpoint}`);
  return { ...etcd, root, data, snapshot };
}

it('a data directory is refused to tools and to a second server until its server stops', async () => {
  const { root, data, stop } = await memberOnDisk();
  const inUse = /in use|is using|locked/;
  const lines = [
    `export ${data} ${root}/exported`,
    `salvage ${data} --to=${root}/salvaged`,
    `defrag --data-dir=${data}`,
    `migrate --data-dir=${data} --target-version=3.6 --force`,
  ];
  for (const line of lines) expectRefusal(await run(line), inUse);
  await expect(startOurs([], { storage: { directory: data } })).rejects.toThrow(inUse);
  await stop();
  for (const line of lines) await succeed(line);
});

it("etcd's database is neither defragmented nor migrated while it is locked", async () => {
  const { root, snapshot } = await memberOnDisk();
  await succeed(`snapshot restore ${snapshot} --data-dir=${root}/etcd --format=etcd`);
  const options = {
    lockTimeoutMillis: 1,
    target: { major: 3, minor: 6 },
    force: true,
    logger: silentLogger,
    clock: nodeClock,
  };
  for (const change of [defragmentDataDirectory, migrateDataDirectory]) {
    const lock = await lockFile(`${root}/etcd/member/snap/db`, 0);
    await expect(change(`${root}/etcd`, options).finally(() => lock.release())).rejects.toThrow(
      'is locked',
    );
    await change(`${root}/etcd`, options);
  }
});

it('an existing output is refused and kept', async () => {
  const { root, data, snapshot, stop } = await memberOnDisk();
  await stop();
  const [directory, file] = [join(root, 'used'), join(root, 'used', 'precious.db')];
  await mkdir(directory);
  await writeFile(file, 'precious');
  for (const line of [
    `export ${data} ${directory}`,
    `salvage ${data} --to=${directory}`,
    `salvage ${data} --to=${file}`,
    `bbolt compact ${snapshot} --output=${file}`,
    `bbolt surgery revert-meta-page ${snapshot} --output=${file}`,
    `manifests --from=${snapshot} --namespace=shop --to=${directory}`,
    `cluster init a=127.0.0.1 --to=${directory}`,
  ]) {
    expectRefusal(await run(line), /exists|not empty/);
    expect([await readdir(directory), await readFile(file, 'utf8')], line).toEqual([
      ['precious.db'],
      'precious',
    ]);
  }
  expectRefusal(await run(`salvage ${data} --to=${data}/inside`), 'must be outside');
});

it('link neither replaces nor removes another program', async () => {
  const directory = await tempDir();
  await writeFile(join(directory, 'etcdctl'), 'precious');
  for (const flag of ['', '--remove']) {
    expect((await run(`link etcdctl --dir=${directory} ${flag}`)).stdout).toContain('left alone');
    expect(await readFile(join(directory, 'etcdctl'), 'utf8')).toBe('precious');
  }
});

it('cert renew changes nothing in a dry run, and otherwise keeps the old certificates', async () => {
  const directory = await tempDir();
  const contents = async () => {
    const entries = await readdir(directory, { recursive: true, withFileTypes: true });
    const files = entries.filter((entry) => entry.isFile());
    return Promise.all(
      files.map(({ parentPath, name }) => readFile(join(parentPath, name), 'utf8')),
    );
  };
  await succeed(`cluster init a=127.0.0.1 --to=${directory}`);
  const before = await contents();
  await succeed(`cert renew ${directory} --dry-run`);
  expect(await contents()).toEqual(before);
  await succeed(`cert renew ${directory}`);
  expect(await contents()).not.toEqual(before);
  expect(await contents()).toEqual(expect.arrayContaining(before));
});

it('wal replay writes neither in a dry run nor to the cluster of the WAL', async () => {
  const [{ data, endpoint, client }, target] = [await memberOnDisk(), await server()];
  // This write records that the first is committed.
  await client.put('later', '');
  const line = `wal replay ${data} --speed=max`;
  expectRefusal(await run(`${line} --to=${endpoint}`), 'the cluster that wrote this WAL');
  await succeed(`${line} --to=${target.endpoint} --dry-run`);
  expect(await target.contents('')).toEqual([]);
  await succeed(`${line} --to=${target.endpoint}`);
  expect(await target.contents('/registry/')).toHaveLength(1);
});

/** What is acknowledged is durable, with the real file system and the server's default settings. */

import { closeSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import * as lmdb from 'lmdb';
import { describe, expect, it, onTestFinished } from 'vitest';
import { silentLogger } from '../../src/base/logger.js';
import { IS_WINDOWS } from '../../src/base/platform/system.js';
import { memberDirectories } from '../../src/member/bootstrap/directories.js';
import { setFilesAside } from '../../src/member/repair/kept-files.js';
import { nodePlatform } from '../../src/server/platform.js';
import { WalWriter } from '../../src/storage/wal/writer.js';
import { entry, METADATA } from '../storage/wal/support.js';
import { startMember } from '../support/start-member.js';
import { tempDir } from '../support/temp-dir.js';
import { until } from '../support/until.js';
import { clientOf, linkTo, server as startServer } from '../tools/cluster/mirror/scene.js';
import { interfere } from '../tools/write/site.js';
import { succeed } from './support.js';
import { WatchedDisk } from './watched-disk.js';

const WAL = /^data\/.*\.wal$/;
const DATABASE = /^data\/.*\/db\.lmdb$/;

async function serve(root: string, flags: string[] = []) {
  const dataDirectory = join(root, 'data');
  const server = await startMember({
    dataDirectory,
    flags,
    platform: nodePlatform,
    logger: undefined,
  });
  onTestFinished(() => server.stop());
  const [endpoint = ''] = server.clientAddresses;
  return { server, endpoint, client: clientOf({ endpoint }) };
}

async function watchedMember(...flags: string[]) {
  const root = await tempDir();
  const disk = new WatchedDisk(root);
  const member = await serve(root, flags);
  await member.client.put('key', 'value');
  return { root, disk, ...member };
}

function beginningOf(path: string): string {
  const [descriptor, bytes] = [openSync(path, 'r'), Buffer.alloc(8192)];
  readSync(descriptor, bytes);
  closeSync(descriptor);
  return bytes.toString('latin1');
}

/** LMDB syncs in native code, so this returns the options of its open files that weaken the syncs. */
function unsafeLmdbOptions(root: string): string[] {
  const all: Map<string, Record<string, unknown>> = Reflect.get(lmdb, 'allDbs');
  const own = [...all.values()].filter(
    ({ path, status }) => String(path).startsWith(root) && status === 'open',
  );
  expect(own).not.toHaveLength(0);
  return ['noSync', 'noMetaSync', 'overlappingSync', 'mapAsync'].filter((name) =>
    own.some((each) => each[name]),
  );
}

describe.skipIf(IS_WINDOWS)('a member', () => {
  it.each(['new', 'restarted'])(
    'that is %s has synced a write to its WAL when it answers',
    async (age) => {
      const { root, disk, ...first } = await watchedMember();
      if (age === 'restarted') await first.server.stop();
      const { client } = age === 'restarted' ? await serve(root) : first;
      for (const value of ['first value', 'second value', 'third value']) {
        await client.put('key', value);
        expect(disk.files(WAL).map(beginningOf).join()).toContain(value);
        expect(disk.unsynced(WAL)).toEqual([]);
      }
    },
  );

  it('syncs its database, and the one that a defragmentation puts in its place', async () => {
    const { root, disk, client } = await watchedMember();
    expect(unsafeLmdbOptions(root)).toEqual([]);
    expect(disk.unsyncedNames(DATABASE)).toEqual([]);
    await client.maintenance.defragment();
    expect(unsafeLmdbOptions(root)).toEqual([]);
    expect(disk.unsynced(DATABASE)).toEqual([]);
  });

  it('syncs its writes to later WAL files too', async () => {
    const root = await tempDir();
    const disk = new WatchedDisk(root);
    const options = { clock: nodePlatform.clock, logger: silentLogger, segmentBytes: 300 };
    const writer = await WalWriter.create(nodePlatform.fs, join(root, 'data'), METADATA, options);
    onTestFinished(() => writer.close());
    for (let index = 1; writer.heldSegments.length < 3; index++) {
      await writer.save(undefined, [entry(index)]);
      expect(disk.unsynced(WAL)).toEqual([]);
    }
  });

  it('syncs a WAL directory of its own', async () => {
    const root = await tempDir();
    const disk = new WatchedDisk(root);
    const { client } = await serve(root, [`--wal-dir=${root}/other/disk/wal`]);
    await client.put('key', 'value');
    expect(disk.unsynced(/^other\/.*\.wal$/)).toEqual([]);
  });

  it("syncs the database that it imports from etcd's", async () => {
    const [root, { endpoint }] = [await tempDir(), await startServer()];
    await succeed(`snapshot save ${root}/saved.db --endpoints=${endpoint}`);
    const disk = new WatchedDisk(root);
    await succeed(`snapshot restore ${root}/saved.db --data-dir=${root}/data --format=etcd`);
    await serve(root);
    expect([...disk.unsynced(DATABASE), ...unsafeLmdbOptions(root)]).toEqual([]);
  });

  it('that follows has saved and synced its copy when it takes that of another source', async () => {
    const root = await tempDir();
    const disk = new WatchedDisk(root);
    const first = await startServer(['--initial-cluster-token=first']);
    const second = await startServer(['--initial-cluster-token=second']);
    await first.change('first=1');
    await second.change('second=1');
    const link = await linkTo(first);
    const { client } = await serve(root, [`--follow=${link.endpoint}`]);
    const has = (key: string) => async () =>
      (await client.kv.range({ key, serializable: true })).count > 0;
    await until('it has the first copy', has('first'));
    link.switchTo(second.endpoint);
    await until('it has the second copy', has('second'));
    expect(disk.unsynced(/earlier-copy\.db$/)).toEqual([]);
  });

  it('syncs the new names of the files that it sets aside for a repair', async () => {
    const { root, disk, server } = await watchedMember();
    await server.stop();
    await setFilesAside(nodePlatform.fs, memberDirectories(join(root, 'data'), ''), 'kept');
    expect(disk.unsyncedNames(/^data\/kept\//)).toEqual([]);
  });

  it('syncs neither with --unsafe-no-fsync', async () => {
    const { root, disk } = await watchedMember('--unsafe-no-fsync');
    expect(disk.unsynced(WAL)).toEqual([expect.stringContaining('the content of')]);
    expect(unsafeLmdbOptions(root)).toEqual(['noSync']);
  });
});

describe.skipIf(IS_WINDOWS)('a command has synced its files and their names when it ends:', () => {
  it('snapshot save', async () => {
    const { root, disk, endpoint } = await watchedMember();
    await succeed(`snapshot save ${root}/saved.db --endpoints=${endpoint}`);
    expect(disk.unsynced(/^saved\.db$/)).toEqual([]);
  });

  it('backup run, also of unchanged data', async () => {
    const { root, disk, endpoint } = await watchedMember();
    for (const _backup of [1, 2]) {
      await succeed(`backup run --to=${root}/store --endpoints=${endpoint}`);
      expect(disk.unsynced(/^store\/\d/)).toEqual([]);
    }
  });

  it.each(['etcd', 'etcdkit'])('snapshot restore for %s', async (format) => {
    const { root, disk, endpoint } = await watchedMember();
    await succeed(`snapshot save ${root}/saved.db --endpoints=${endpoint}`);
    await succeed(
      `snapshot restore ${root}/saved.db --data-dir=${root}/new/data --format=${format}`,
    );
    expect(disk.unsynced(/^new\/.*(db|\.wal|\.snap)$/)).toEqual([]);
  });

  it('del --save-to, even before it deletes', async () => {
    const { root, disk, endpoint } = await watchedMember();
    let unsynced: string[] | undefined;
    interfere('before', 'key', async () => {
      unsynced = disk.unsynced(/^saved$/);
    });
    await succeed(`del key --save-to=${root}/saved --endpoints=${endpoint}`);
    expect(unsynced).toEqual([]);
  });

  it('cluster init', async () => {
    const root = await tempDir();
    const disk = new WatchedDisk(root);
    await succeed(`cluster init a=127.0.0.1 --to=${root}/new/with/parents`);
    expect(disk.unsynced(/^new\//)).toEqual([]);
  });

  it('salvage, and defrag of a data directory', async () => {
    const { root, disk, server } = await watchedMember();
    await server.stop();
    await succeed(`salvage ${root}/data --to=${root}/new/parents/salvaged.db`);
    expect(disk.unsynced(/salvaged\.db$/)).toEqual([]);
    await succeed(`defrag --data-dir=${root}/data`);
    expect(disk.unsynced(DATABASE)).toEqual([]);
  });

  it('export', async () => {
    const { root, disk, server } = await watchedMember();
    await server.stop();
    await succeed(`export ${root}/data ${root}/new/with/parents`);
    expect(disk.unsynced(/^new\/.*(db|\.wal|\.snap)$/)).toEqual([]);
  });
});

/** What is acknowledged is durable, with the real file system and the server's default settings. */

import { closeSync, openSync, readSync } from 'node:fs';
import { join } from 'node:path';
import * as lmdb from 'lmdb';
import { describe, expect, it, onTestFinished } from 'vitest';
import { IS_WINDOWS } from '../../src/base/platform/system.js';
import { nodePlatform } from '../../src/server/platform.js';
import { startMember } from '../support/start-member.js';
import { tempDir } from '../support/temp-dir.js';
import { clientOf } from '../tools/cluster/mirror/scene.js';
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

  it('export', async () => {
    const { root, disk, server } = await watchedMember();
    await server.stop();
    await succeed(`export ${root}/data ${root}/new`);
    expect(disk.unsynced(/^new\/.*(db|\.wal|\.snap)$/)).toEqual([]);
  });
});

import { mkdir, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import { nodeClock } from '../../../../src/base/platform/time/node-clock.js';
import { DowngradeRequest_DowngradeAction } from '../../../../src/protocol/proto/gen/etcdserverpb/rpc.js';
import { ClusterVersionSetRequest } from '../../../../src/protocol/proto/gen/membershippb/membership.js';
import { EntryType } from '../../../../src/protocol/proto/gen/raftpb/raft.js';
import { encodeInternalRequest } from '../../../../src/protocol/proto/hot/internal-request.js';
import { LmdbBackend } from '../../../../src/storage/backend/lmdb.js';
import { BboltFile } from '../../../../src/storage/bbolt/bbolt-file.js';
import { readWal, validSnapshots, WAL_BEGINNING } from '../../../../src/storage/wal/reader.js';
import { WalWriter } from '../../../../src/storage/wal/writer.js';
import { startEtcd, type TestEtcd } from '../../../../src/testing.js';
import { fileHashKv } from '../../../../src/tools/files/keys/file-hash-kv.js';
import { contentsOf, fillEtcd, withClient } from '../../../support/etcd-contents.js';
import { readWalWithRepair } from '../../../support/repaired-log.js';
import { tempDir } from '../../../support/temp-dir.js';
import { exportTo } from '../support.js';

async function serve(directory: string): Promise<TestEtcd> {
  const etcd = await startEtcd({ storage: { directory } });
  onTestFinished(() => etcd.stop());
  return etcd;
}

/** Creates an etcdkit data directory with all kinds of data, and a path for the output. */
async function filledDirectory() {
  const directory = await tempDir();
  const data = join(directory, 'data');
  const etcd = await serve(data);
  await fillEtcd(etcd.endpoint, 200);
  const contents = await contentsOf(etcd.endpoint);
  await etcd.stop();
  return { directory, data, output: join(directory, 'output'), contents };
}

/** Returns the keys of a bucket in an exported database. */
async function keysOf(output: string, bucket: string): Promise<string[]> {
  const file = await BboltFile.open(nodeFs, join(output, 'member/snap/db'));
  try {
    const keys: string[] = [];
    for await (const each of file.buckets()) {
      if (each.name.toString() !== bucket) continue;
      for await (const rows of file.rows(each)) keys.push(...rows.map(({ key }) => String(key)));
    }
    return keys;
  } finally {
    await file.close();
  }
}

/** Lowers the database's applied index, so that it lags behind the log as after a crash. */
async function setBack(data: string, index: number): Promise<void> {
  const directory = join(data, 'member/snap');
  const backend = await LmdbBackend.open({ directory, clock: nodeClock });
  const bytes = Buffer.alloc(8);
  bytes.writeUInt32BE(index, 4);
  backend.put('meta', Buffer.from('consistent_index'), bytes);
  await backend.close();
}

/** Appends an entry to the log of a stopped member and returns its index. */
async function append(data: string, entry: Buffer): Promise<number> {
  const wal = join(data, 'member/wal');
  const { tail, hardState } = await readWalWithRepair(nodeFs, wal, WAL_BEGINNING);
  const writer = await WalWriter.resume(nodeFs, wal, tail, { clock: nodeClock });
  const { term = 0 } = hardState ?? {};
  const index = tail.lastIndex + 1;
  await writer.save(hardState, [{ type: EntryType.EntryNormal, term, index, data: entry }]);
  await writer.close();
  return index;
}

describe('exportDataDirectory', () => {
  it('creates a directory with the same content and does not change the source', async () => {
    const { directory, data, output, contents } = await filledDirectory();
    const { index, term, entries, bytes } = await exportTo(data, output);
    expect(entries).toBe(0);
    const points = await validSnapshots(nodeFs, join(output, 'member/wal'));
    expect(points.at(-1)).toMatchObject({ index, term });
    expect((await nodeFs.stat(join(output, 'member/snap/db')))?.size).toBe(bytes);
    expect((await fileHashKv(nodeFs, output, 0)).hash).toBe(contents.hash);
    expect((await readdir(directory)).sort()).toEqual(['data', 'output']);
    const taken = await serve(output);
    expect(await contentsOf(taken.endpoint)).toEqual(contents);
    const source = await serve(data);
    expect(await contentsOf(source.endpoint)).toEqual(contents);
  });

  it('omits rows that keep an older etcd from starting', async () => {
    const { data, output } = await filledDirectory();
    await exportTo(data, output);
    const meta = ['confState', 'consistent_index', 'finishedCompactRev', 'scheduledCompactRev'];
    expect(await keysOf(output, 'meta')).toEqual([...meta, 'term']);
    expect(await keysOf(output, 'cluster')).toEqual([]);
    await exportTo(data, `${output}-3.4`, { target: '3.4' });
    expect(await keysOf(`${output}-3.4`, 'meta')).toEqual(meta.slice(1));
  });

  it('keeps the cluster version and a running downgrade', async () => {
    const { data, output } = await filledDirectory();
    const downgrade = (endpoint: string) =>
      withClient(endpoint, ({ maintenance }) =>
        maintenance.downgrade({ action: DowngradeRequest_DowngradeAction.ENABLE, version: '3.6' }),
      );
    const etcd = await serve(data);
    await downgrade(etcd.endpoint);
    const status = (endpoint: string) =>
      withClient(endpoint, ({ maintenance }) => maintenance.status({}));
    await expect.poll(() => status(etcd.endpoint)).toMatchObject({ storageVersion: '3.6.0' });
    await etcd.stop();
    const { versions } = await exportTo(data, output, { target: undefined });
    expect(versions.target).toBe('3.6');
    expect(await keysOf(output, 'cluster')).toEqual(['clusterVersion', 'downgrade']);
    expect(await keysOf(output, 'meta')).toContain('storageVersion');
    expect(await status((await serve(output)).endpoint)).toMatchObject({
      storageVersion: '3.6.0',
      downgradeInfo: { enabled: true, targetVersion: '3.6.0' },
    });
  });

  it('keeps the entries that the database lacks', async () => {
    const { data, output, contents } = await filledDirectory();
    const { entries: log } = await readWal(nodeFs, join(data, 'member/wal'));
    const last = log.at(-1)?.index ?? 0;
    await setBack(data, last - 1);
    const { index, entries } = await exportTo(data, output);
    expect({ index, entries }).toEqual({ index: last - 1, entries: 1 });
    const exported = await readWal(nodeFs, join(output, 'member/wal'), {
      index,
      term: log.at(-1)?.term ?? 0,
    });
    expect(exported.entries).toEqual([log.at(-1)]);
    expect(exported.hardState?.commit).toBe(last);
    const taken = await serve(output);
    // The last entry grants a role, so applying it again changes nothing.
    expect(await contentsOf(taken.endpoint)).toEqual(contents);
  });

  it('rejects an entry that some etcd releases cannot read', async () => {
    const { data, output } = await filledDirectory();
    const request = ClusterVersionSetRequest.encode({ ver: '3.7.0' }).finish();
    const header = { id: 1n, username: '', authRevision: 0 };
    const index = await append(data, encodeInternalRequest(header, 'clusterVersionSet', request));
    await expect(exportTo(data, output)).rejects.toThrow(
      `WAL entry ${index} (clusterVersionSet) is not in the database yet`,
    );
    // Follow the advice in the error message.
    await (await serve(data)).stop();
    await exportTo(data, output);
  });

  it('rejects a directory only while a server uses it', async () => {
    const { data, output } = await filledDirectory();
    const etcd = await serve(data);
    await expect(exportTo(data, output)).rejects.toThrow('is in use by another server');
    await etcd.stop();
    await exportTo(data, output);
  });

  it('rejects an existing output, an invalid source, and a wrong --wal-dir', async () => {
    const { directory, data, output } = await filledDirectory();
    await mkdir(output);
    await writeFile(join(output, 'mine'), '');
    await expect(exportTo(data, output)).rejects.toThrow('not empty or could not be read');
    await rm(output, { recursive: true });
    await expect(exportTo(directory, output)).rejects.toThrow('is not a data directory of etcdkit');
    const walDirectory = join(directory, 'wal');
    await expect(exportTo(data, output, { walDirectory })).rejects.toThrow('--wal-dir');
    expect(await readdir(directory)).toEqual(['data']);
  });

  it.each(['rename', 'syncDirectory'] as const)(
    'leaves no incomplete output if %s fails, and replaces what a crash left',
    async (operation) => {
      const { directory, data, output } = await filledDirectory();
      let count = 0;
      for (let failAt = 1; ; failAt++) {
        count = 0;
        const fs = {
          ...nodeFs,
          [operation]: (...args: [string, string]) =>
            ++count === failAt ? Promise.reject(new Error('no more')) : nodeFs[operation](...args),
        };
        const failed = await exportTo(data, output, { fs }).then(
          () => undefined,
          (error: Error) => error.message,
        );
        if (failed === undefined) break;
        expect(failed).toContain('no more');
        expect(await readdir(directory)).toEqual(['data']);
      }
      expect(count).toBeGreaterThan(1);
      await rm(output, { recursive: true });
      await mkdir(`${output}.restore.tmp/made/member/snap`, { recursive: true });
      await writeFile(`${output}.restore.tmp/made/member/snap/db`, 'half a file');
      await exportTo(data, output);
      expect((await readdir(directory)).sort()).toEqual(['data', 'output']);
    },
  );
});

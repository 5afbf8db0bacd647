import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { type LogFields, type Logger, silentLogger } from '../../../../src/base/logger.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import {
  acquireDirectoryLock,
  DirectoryLockedError,
} from '../../../../src/base/platform/locks/directory-lock.js';
import { ConfChange } from '../../../../src/protocol/proto/gen/raftpb/raft.js';
import { BUCKETS } from '../../../../src/storage/backend/backend.js';
import { LmdbFile } from '../../../../src/storage/backend/lmdb-file.js';
import { isLocalRow } from '../../../../src/storage/import-record.js';
import { Snapshotter } from '../../../../src/storage/snap/snapshotter.js';
import { decodeV2Store } from '../../../../src/storage/snap/v2-store-json.js';
import { readWal, validSnapshots } from '../../../../src/storage/wal/reader.js';
import { decodeWalIdentity } from '../../../../src/storage/wal/record-types.js';
import { snapshotStatus } from '../../../../src/tools/files/snapshots/snapshot-status.js';
import { fileBytes, putFile } from '../../../storage/wal/support.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { tempDir } from '../../../support/temp-dir.js';
import {
  clusterOf,
  diskWithSnapshot,
  PEERS,
  restore,
  rowsOf,
  SOURCE,
  snapshotBytes,
  treeOf,
} from './snapshot-restore.js';

describe('a directory restored for etcd', () => {
  it.each(['v3.4.23', 'v3.5.30'])('has all keys of %s and the new members', async (version) => {
    const fs = await diskWithSnapshot(snapshotBytes(version));
    await restore(fs);
    const db = '/out/data/member/snap/db';
    const before = await snapshotStatus(fs, SOURCE);
    const after = await snapshotStatus(fs, db);
    expect(after).toMatchObject({ revision: before.revision, totalKey: before.totalKey });
    expect(await rowsOf(fs, db, 'key')).toEqual(await rowsOf(fs, SOURCE, 'key'));
    for (const bucket of ['alarm', 'auth', 'authRoles', 'authUsers', 'cluster', 'lease']) {
      expect(await rowsOf(fs, db, bucket)).toEqual(await rowsOf(fs, SOURCE, bucket));
    }
    const { peers } = clusterOf('m2');
    const members = peers.map(({ id, context }) => [id.toString(16), context.toString()]);
    const stored = await rowsOf(fs, db, 'members');
    expect(stored.map(([key, value]) => [key, value.toString()])).toEqual(members.sort());
    expect(await rowsOf(fs, db, 'members_removed')).toEqual([]);
    const meta = new Map(await rowsOf(fs, db, 'meta'));
    expect(meta.get('consistent_index')?.readBigUInt64BE()).toBe(3n);
    expect(meta.get('term')?.readBigUInt64BE()).toBe(1n);
    const old = new Map(await rowsOf(fs, SOURCE, 'meta'));
    expect(meta.get('finishedCompactRev')).toEqual(old.get('finishedCompactRev'));
    const ids = peers.map(({ id }) => String(id)).join();
    const confState = old.has('confState') ? `{"voters":[${ids}],"auto_leave":false}` : undefined;
    expect(meta.get('confState')?.toString()).toBe(confState);
  });

  it('has a log that begins with its members, and a snapshot', async () => {
    const fs = await diskWithSnapshot();
    const lines: [string, LogFields | undefined][] = [];
    const info = (message: string, fields?: LogFields) => void lines.push([message, fields]);
    await restore(fs, { logger: { ...silentLogger, info } as Logger });
    const { memberId, clusterId, peers } = clusterOf('m2');
    const [start] = (await validSnapshots(fs, '/out/data/member/wal')).slice(-1);
    expect(start).toMatchObject({ index: 3, term: 1 });
    const wal = await readWal(fs, '/out/data/member/wal', { index: 0, term: 0 });
    expect(decodeWalIdentity(wal.metadata)).toEqual({ memberId, clusterId });
    expect(wal.hardState).toEqual({ term: 1, vote: peers[0]?.id, commit: 3 });
    const changes = wal.entries.map(({ data }) => ConfChange.decode(data));
    expect(changes.map(({ nodeId }) => nodeId)).toEqual(peers.map(({ id }) => id));
    expect(changes.map(({ context }) => context)).toEqual(peers.map(({ context }) => context));
    expect(wal.entries.map(({ term, index }) => [term, index])).toEqual([
      [1, 1],
      [1, 2],
      [1, 3],
    ]);
    const clock = new ManualClock();
    const snapshot = await new Snapshotter(fs, '/out/data/member/snap', { clock }).load();
    expect(snapshot).toMatchObject({ index: 3, term: 1 });
    expect(snapshot.confState.voters).toEqual(peers.map(({ id }) => id));
    const { members, removed } = decodeV2Store(snapshot.data);
    expect(members.map(({ id }) => id)).toEqual(peers.map(({ id }) => id));
    expect(members.find(({ id }) => id === memberId)?.peerUrls).toEqual(PEERS.get('m2'));
    expect(removed).toEqual([]);
    expect(lines.map(([message]) => message)).toEqual([
      'restoring snapshot',
      'Trimming membership information from the backend...',
      'added member',
      'added member',
      'added member',
      'restored snapshot',
    ]);
    expect(lines[0]?.[1]).toMatchObject({ path: SOURCE, 'snap-dir': '/out/data/member/snap' });
  });

  it('has an empty last row at the bumped revision, and is marked as compacted up to it', async () => {
    for (const version of ['v3.4.23', 'v3.5.30']) {
      const fs = await diskWithSnapshot(snapshotBytes(version));
      const before = await snapshotStatus(fs, SOURCE);
      await restore(fs, { bumpRevision: 1_000_000_000n });
      const after = await snapshotStatus(fs, '/out/data/member/snap/db');
      const bumped = before.revision + 1_000_000_000;
      expect(after.revision).toBe(bumped);
      expect(after.totalKey).toBe(before.totalKey + 1);
      const rows = await rowsOf(fs, '/out/data/member/snap/db', 'key');
      expect(rows.slice(0, -1)).toEqual(await rowsOf(fs, SOURCE, 'key'));
      const [key = '', value] = rows.at(-1) ?? [];
      expect(Buffer.from(key, 'latin1').readBigUInt64BE()).toBe(BigInt(bumped));
      expect(value).toHaveLength(0);
      const meta = new Map(await rowsOf(fs, '/out/data/member/snap/db', 'meta'));
      expect(meta.get('scheduledCompactRev')?.toString('latin1')).toBe(key);
    }
  });
});

describe('a restore', () => {
  it('accepts an empty directory, which may be a volume, and removes the files of a killed run', async () => {
    const fs = await diskWithSnapshot();
    await fs.makeDirectory('/out/data/.restore.tmp/made', { recursive: true });
    await putFile(fs, '/out/data/.restore.tmp/made/half', Buffer.from('half'));
    await restore(fs);
    expect(await fs.readDirectory('/out/data')).toEqual(['member']);
    expect(await fs.readDirectory('/out/data/member')).toEqual(['snap', 'wal']);
  });

  it('creates missing parent directories and a separate WAL directory', async () => {
    const fs = await diskWithSnapshot();
    await restore(fs, { dataDirectory: '/out/a/b/', walDirectory: '/fast/log' });
    expect(await treeOf(fs, '/out')).toEqual([
      '/out/a',
      '/out/a/b',
      '/out/a/b/member',
      '/out/a/b/member/snap',
      '/out/a/b/member/snap/0000000000000001-0000000000000003.snap',
      '/out/a/b/member/snap/db',
    ]);
    expect(await treeOf(fs, '/fast')).toEqual([
      '/fast/log',
      '/fast/log/0000000000000000-0000000000000000.wal',
    ]);
  });

  it('is refused while another restore writes to the same directory', async () => {
    const directory = await tempDir();
    const path = join(directory, 's.db');
    await writeFile(path, snapshotBytes());
    const data = join(directory, 'data');
    const options = { path, dataDirectory: data, walDirectory: join(data, 'member/wal') };
    await nodeFs.makeDirectory(`${data}.restore.tmp`);
    const lock = await acquireDirectoryLock(`${data}.restore.tmp`);
    const second = restore(nodeFs, { ...options, takeDirectory: acquireDirectoryLock });
    await expect(second).rejects.toThrow(DirectoryLockedError);
    await lock.release();
    await restore(nodeFs, { ...options, takeDirectory: acquireDirectoryLock });
    expect((await readdir(directory)).sort()).toEqual(['data', 's.db']);
  });

  it('does not change the snapshot and reports progress', async () => {
    const fs = await diskWithSnapshot();
    const before = await fileBytes(fs, SOURCE);
    const told: [number, number][] = [];
    await restore(fs, { onProgress: (done, total) => void told.push([done, total]) });
    expect((await fileBytes(fs, SOURCE)).equals(before)).toBe(true);
    expect(told.length).toBeGreaterThan(0);
    expect(told.every(([done, total]) => done <= total && total === before.length)).toBe(true);
  });

  it('creates the same rows for etcdkit and for etcd', async () => {
    const directory = await tempDir();
    const path = join(directory, 's.db');
    await writeFile(path, snapshotBytes());
    for (const format of ['etcd', 'etcdkit'] as const) {
      const data = join(directory, format);
      const bumpRevision = 7n;
      const walDirectory = join(data, 'member/wal');
      await restore(nodeFs, { path, dataDirectory: data, walDirectory, format, bumpRevision });
    }
    const lmdb = await LmdbFile.open(nodeFs, join(directory, 'etcdkit/member/snap/db.lmdb'));
    const db = join(directory, 'etcd/member/snap/db');
    const buckets: string[] = [];
    for await (const { name, tree } of lmdb.tables()) {
      buckets.push(name.toString());
      const ours: [string, Buffer][] = [];
      for await (const rows of lmdb.rows(tree)) {
        for (const [key, value] of rows) {
          if (!isLocalRow(key)) ours.push([key.toString('latin1'), Buffer.from(value)]);
        }
      }
      expect(ours, name.toString()).toEqual(await rowsOf(nodeFs, db, name.toString()));
    }
    expect(buckets).toEqual([...BUCKETS]);
    await lmdb.close();
  });
});

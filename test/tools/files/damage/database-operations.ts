import { joinKeys } from '../../../../src/base/key-join.js';
import { silentLogger } from '../../../../src/base/logger.js';
import type { Fs } from '../../../../src/base/platform/files/fs.js';
import { readWal } from '../../../../src/storage/wal/reader.js';
import { readDatabase } from '../../../../src/tools/files/database/database.js';
import { decodeRow } from '../../../../src/tools/files/database/decode-row.js';
import { fileHash } from '../../../../src/tools/files/database/file-hash.js';
import { scanLeaves } from '../../../../src/tools/files/database/scan-keys.js';
import { diskUsage } from '../../../../src/tools/files/keys/disk-usage.js';
import { fileHashKv } from '../../../../src/tools/files/keys/file-hash-kv.js';
import { liveEntries } from '../../../../src/tools/files/keys/live-entries.js';
import {
  type RestoreFormat,
  restoreSnapshot,
} from '../../../../src/tools/files/snapshot-restore/snapshot-restore.js';
import { snapshotStatus } from '../../../../src/tools/files/snapshots/snapshot-status.js';
import { verifyFile } from '../../../../src/tools/replay/examination/file-verdict.js';
import { putFile } from '../../../storage/wal/support.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { bboltImage, keyRow } from '../support.js';
import { DatabaseDamageFound, Digest } from './answers.js';

/** An operation on a database file. Throws if it fails. */
export type FileOperation = (fs: Fs, path: string) => Promise<unknown>;

const PEER = {
  id: 0x1234n,
  peerUrls: ['http://127.0.0.1:2380'],
  context: Buffer.from('{"id":4660,"peerURLs":["http://127.0.0.1:2380"],"name":"m1"}'),
};

/** Returns the number of rows in each bucket, and a hash of the rows. */
async function contentsOf(fs: Fs, path: string, decodes: boolean): Promise<unknown> {
  return readDatabase(fs, path, async (database) => {
    const buckets: unknown[] = [];
    for await (const bucket of database.buckets()) {
      const digest = new Digest();
      let count = 0;
      for await (const rows of bucket.rows()) {
        for (const row of rows) {
          if (decodes) decodeRow(database.path, bucket.name, row);
          digest.add(...row);
          count++;
        }
      }
      buckets.push([bucket.name, count, digest.toString()]);
    }
    return buckets;
  });
}

/**
 * The database to diff against. It has one key that some of the damaged files also have, and one
 * key that none of them has.
 */
const OTHER_DATABASE = bboltImage({
  cluster: [],
  key: [
    keyRow({ main: 2, key: '/registry/nodes/2', value: Buffer.from('other') }),
    keyRow({ main: 3, key: '/nobody', value: Buffer.from('has it') }),
  ],
  meta: [],
});

/** Returns the number of differences that `snapshot diff` prints, and a hash of them. */
async function compare(fs: Fs, path: string): Promise<unknown> {
  const temporary = '/temporary';
  const directories = [temporary, `${temporary}/left`, `${temporary}/right`] as const;
  for (const directory of directories) await fs.makeDirectory(directory);
  try {
    const other = `${temporary}/other`;
    await putFile(fs, other, OTHER_DATABASE);
    const left = liveEntries(fs, other, { temporary: directories[1] });
    const right = liveEntries(fs, path, { temporary: directories[2] });
    const digest = new Digest();
    let count = 0;
    for await (const { kind, key, ...sides } of joinKeys(left, right, 'lease')) {
      if (kind === 'equal') continue;
      const text = (_name: string, part: unknown) => (typeof part === 'bigint' ? `${part}` : part);
      digest.add(kind, key, JSON.stringify(sides, text));
      count++;
    }
    return [count, String(digest)];
  } finally {
    await fs.removeTree(temporary);
  }
}

/** Operations on etcd and etcdkit databases. */
export const DATABASE_OPERATIONS: Readonly<Record<string, FileOperation>> = {
  hashkv: (fs, path) => fileHashKv(fs, path, 0),
  'dump-db hash': (fs, path) => fileHash(fs, path),
  'dump-db iterate-bucket --decode': (fs, path) => contentsOf(fs, path, true),
  'db verify': async (fs, path) => {
    const verdict = await verifyFile(fs, path);
    if (verdict.isSound) {
      const { buckets, hash, revision } = verdict.checked;
      return { buckets, hash, revision };
    }
    throw new DatabaseDamageFound(path, verdict.damage);
  },
  'snapshot diff': compare,
  'data du': async (fs, path) => {
    const { prefixes, total, revision, compactRevision } = await diskUsage(fs, path, {
      depth: 1,
      separator: '/',
    });
    return { prefixes, total, revision, compactRevision };
  },
};

/** Operations on snapshots and on database files of etcd. */
export const SNAPSHOT_OPERATIONS: Readonly<Record<string, FileOperation>> = {
  'snapshot status': (fs, path) => snapshotStatus(fs, path),
  'snapshot restore --format etcd': (fs, path) => restore(fs, path, 'etcd', '/restored'),
};

/** Returns the set of rows that `dump-db scan-keys` reads from all leaf pages. */
export async function scannedRows(fs: Fs, path: string): Promise<Set<string>> {
  const found = new Set<string>();
  for await (const leaf of scanLeaves(fs, path)) {
    if ('problem' in leaf) continue;
    for (const [key, value] of leaf.rows)
      found.add(`${key.toString('hex')}=${value.toString('hex')}`);
  }
  return found;
}

/** Restores a snapshot and returns the result. */
export async function restore(
  fs: Fs,
  path: string,
  format: RestoreFormat,
  dataDirectory: string,
): Promise<unknown> {
  const walDirectory = `${dataDirectory}/member/wal`;
  await restoreSnapshot({
    fs,
    clock: new ManualClock(),
    logger: silentLogger,
    path,
    dataDirectory,
    walDirectory,
    cluster: { memberId: PEER.id, clusterId: 7n, peers: [PEER] },
    format,
    skipsHashCheck: !path.includes('snapshot'),
    bumpRevision: 0n,
    initialMemoryMapBytes: 0n,
  });
  const { entries, hardState } = await readWal(fs, walDirectory);
  const rows = await contentsOf(fs, dataDirectory, false);
  await fs.removeTree(dataDirectory);
  return { rows, entries: entries.length, hardState };
}

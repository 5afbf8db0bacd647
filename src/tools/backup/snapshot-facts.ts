import type { Fs } from '../../base/platform/files/fs.js';
import { findBucket, openDatabase } from '../offline/database/database.js';
import { fileHashKv } from '../offline/keys/file-hash-kv.js';
import { snapshotStatus } from '../offline/snapshots/snapshot-status.js';
import type { Manifest } from './manifest.js';

/** The manifest fields that can be read from the snapshot file itself. */
export type SnapshotFacts = Pick<
  Manifest,
  'revision' | 'compactRevision' | 'raftTerm' | 'raftIndex' | 'keys'
> & { readonly hashKv: number };

/**
 * Reads every page of a snapshot. The term is 0 in snapshots of etcd 3.4, which does not store it.
 * @throws what snapshotStatus and fileHashKv throw for a damaged file
 */
export async function snapshotFacts(fs: Fs, path: string): Promise<SnapshotFacts> {
  // fileHashKv checks the hash at the end of the file.
  const { totalKey } = await snapshotStatus(fs, path, { skipsHash: true });
  const { hash, revision, compactRevision } = await fileHashKv(fs, path, 0);
  const database = await openDatabase(fs, path);
  try {
    const meta = await findBucket(database, 'meta');
    const number = async (key: string): Promise<number> => {
      const value = await meta?.get(Buffer.from(key));
      return value?.length === 8 ? Number(value.readBigUInt64BE()) : 0;
    };
    return {
      revision,
      compactRevision,
      raftTerm: await number('term'),
      raftIndex: await number('consistent_index'),
      hashKv: hash,
      keys: totalKey,
    };
  } finally {
    await database.close();
  }
}

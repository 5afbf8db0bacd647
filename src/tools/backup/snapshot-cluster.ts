import type { Fs } from '../../base/platform/files/fs.js';
import { clusterId } from '../../member/membership/identity.js';
import { rowsOf } from '../../storage/offline/database.js';
import { withDatabase } from '../files/database/database.js';
import { storedAlarms } from '../files/database/stored-alarms.js';

/*
 * A snapshot file lacks its cluster id, but lists the ids of all present and former members. Each
 * manifest names one member, which is how a file and the backups of its cluster find each other.
 */

export interface SnapshotCluster {
  /** The present members first, in hexadecimal. */
  readonly memberIds: readonly string[];
  /** The id that a cluster has if it was founded with its present members. */
  readonly derivedId: string;
  readonly version: string;
}

export async function clusterOfSnapshot(fs: Fs, snapshot: string): Promise<SnapshotCluster> {
  return withDatabase(fs, snapshot, async (database) => {
    const idsIn = async (bucket: 'members' | 'members_removed'): Promise<string[]> =>
      (await rowsOf(database, bucket))
        .map(([id]) => id.toString())
        .filter((id) => /^[0-9a-f]{1,16}$/.test(id));
    const present = await idsIn('members');
    const settings = await rowsOf(database, 'cluster');
    return {
      memberIds: [...present, ...(await idsIn('members_removed'))],
      derivedId: clusterId(present.map((id) => BigInt(`0x${id}`))).toString(16),
      version: String(settings.find(([key]) => String(key) === 'clusterVersion')?.[1] ?? ''),
    };
  });
}

/** A file does not say which member it is from, so an alarm for any member counts. */
export async function doubtOfFile(fs: Fs, snapshot: string): Promise<string | undefined> {
  const isCorrupt = (await storedAlarms(fs, snapshot)).includes('CORRUPT');
  return isCorrupt ? 'the snapshot has a CORRUPT alarm' : undefined;
}

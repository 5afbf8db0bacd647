import { join } from 'node:path';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { errorMessage } from '../../base/errors.js';
import { damageIn, type Row } from '../../storage/backend/backend.js';
import { BboltError } from '../../storage/bbolt/bbolt-error.js';
import { SnapError } from '../../storage/snap/snap-error.js';
import { Snapshotter } from '../../storage/snap/snapshotter.js';
import { decodeV2Store } from '../../storage/snap/v2-store-json.js';
import { readMetadata } from '../../storage/wal/reader.js';
import { decodeWalIdentity, type WalIdentity } from '../../storage/wal/record-types.js';
import { storedIndexOf } from '../apply/consistent-index.js';
import { decodeMember, type Member } from '../membership/member.js';
import { readRecoveryRecord } from '../repair/recovery-record.js';
import { ForeignDatabase } from './foreign-database.js';
import type { OpenMemberOptions } from './open-member-options.js';
import { FOREIGN_DATABASE, OWN_DATABASE } from './take-over.js';

/** What the files of a member say about its cluster, if the log cannot be trusted. */
export interface Remains {
  /** Undefined if no log file has its first records. */
  readonly identity: WalIdentity | undefined;
  /** Empty if no file lists them. May or may not include the member itself. */
  readonly members: readonly Member[];
}

export async function readRemains(options: OpenMemberOptions): Promise<Remains> {
  const { fs, directories } = options;
  const record = await readRecoveryRecord(fs, directories.member);
  if (record !== undefined && record.step !== 'noticed') {
    return { identity: record.identity, members: record.peers };
  }
  const metadata = await readMetadata(fs, directories.wal);
  let members = (await readDatabase(options))?.members ?? [];
  if (members.length === 0) members = await membersInSnapFile(options);
  return { identity: metadata && decodeWalIdentity(metadata), members };
}

export interface DatabaseRemains {
  /** Index of the last entry that the database contains. */
  readonly index: number;
  readonly members: readonly Member[];
}

/** Reads our own database, or else etcd's. Returns undefined if there is none, or if it is damaged. */
export async function readDatabase(
  options: OpenMemberOptions,
): Promise<DatabaseRemains | undefined> {
  const { fs, logger, directories } = options;
  try {
    if ((await fs.stat(join(directories.snap, OWN_DATABASE))) !== undefined) {
      // A failure of the backend also makes the read or the closing fail.
      const backend = await options.openBackend(() => {});
      try {
        const members = [...backend.range('members', EMPTY_BYTES)].map(memberOf);
        return { index: storedIndexOf(backend), members };
      } finally {
        await backend.close();
      }
    }
    const path = join(directories.snap, FOREIGN_DATABASE);
    if ((await fs.stat(path)) === undefined) return undefined;
    const database = await ForeignDatabase.open(fs, path);
    const rows = await database.memberRows().finally(() => database.close());
    return { index: database.consistentIndex, members: rows.map(memberOf) };
  } catch (error) {
    if (damageIn(error) === undefined && !(error instanceof BboltError)) throw error;
    logger.warn('cannot read the members from the database', { error: errorMessage(error) });
    return undefined;
  }
}

function memberOf([, value]: Row): Member {
  return decodeMember(value.toString());
}

async function membersInSnapFile(options: OpenMemberOptions): Promise<readonly Member[]> {
  const { fs, clock, logger, directories } = options;
  try {
    const { data } = await new Snapshotter(fs, directories.snap, { clock, logger }).load();
    return data.length === 0 ? [] : decodeV2Store(data).members;
  } catch (error) {
    if (!(error instanceof SnapError)) throw error;
    return [];
  }
}

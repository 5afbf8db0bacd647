import { join } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { isDirectoryLocked } from '../../../base/platform/locks/directory-lock.js';
import { isFileLocked } from '../../../base/platform/locks/kernel-locks.js';
import {
  chooseDatabase,
  type DatabaseChoice,
  FOREIGN_DATABASE,
  OWN_DATABASE,
} from '../../../member/database-choice/choose-database.js';
import { REPAIRS } from '../../../member/repair/damaged-file.js';
import { RECOVERY_RECORD } from '../../../member/repair/recovery-record.js';
import { snapDirectoryOf, walDirectoryOf } from '../../../storage/offline/log-directory.js';

/*
 * Finds the directories and files of a member: where its log is, which program last used it, and
 * whether a server is running on it. Contents are read only to decide between two databases.
 */

/** Where a member keeps its files. */
export interface MemberPlace {
  readonly dataDirectory: string;
  /** The member's `--wal-dir`; empty or undefined if its log is in the data directory. */
  readonly walDirectory?: string | undefined;
}

export interface MemberFiles {
  readonly dataDirectory: string;
  readonly walDirectory: string;
  readonly snapDirectory: string;
  /** Whether the log's directory was named. */
  readonly hasOwnWalDirectory: boolean;
  /** Whether the log's directory exists. If not, the member probably runs with `--wal-dir`. */
  readonly hasWalDirectory: boolean;
  /** The names in the snap directory; undefined if there is none. */
  readonly snapNames: readonly string[] | undefined;
  /** The program that last used the directory. */
  readonly program: 'etcd' | 'etcdkit';
  /** Set if the directory has the databases of both programs. */
  readonly choice?: DatabaseChoice | undefined;
  readonly isInUse: boolean;
}

/** @throws ErrnoException */
export async function memberFiles(fs: Fs, place: MemberPlace): Promise<MemberFiles> {
  const { dataDirectory } = place;
  const walDirectory = place.walDirectory || walDirectoryOf(dataDirectory);
  const snapDirectory = snapDirectoryOf(dataDirectory);
  const member = join(dataDirectory, 'member');
  const isDirectory = async (path: string) => (await fs.stat(path))?.isDirectory === true;
  const snapNames = (await isDirectory(snapDirectory))
    ? await fs.readDirectory(snapDirectory)
    : undefined;
  const has = (name: string) => snapNames?.includes(name) === true;
  // If etcdkit was interrupted while it repaired its database, only these files show that it ran
  // here.
  const hasOwnTraces =
    [REPAIRS, `${OWN_DATABASE}-lock`].some(has) ||
    ((await isDirectory(member)) && (await fs.stat(join(member, RECOVERY_RECORD))) !== undefined);
  const choice =
    snapNames && (await chooseDatabase(fs, { snap: snapDirectory, wal: walDirectory }));
  const looksOwn = has(OWN_DATABASE) || (hasOwnTraces && !has(FOREIGN_DATABASE));
  return {
    dataDirectory,
    walDirectory,
    snapDirectory,
    hasOwnWalDirectory: Boolean(place.walDirectory),
    hasWalDirectory: await isDirectory(walDirectory),
    snapNames,
    program: choice?.program ?? (looksOwn ? 'etcdkit' : 'etcd'),
    choice,
    isInUse:
      ((await isDirectory(member)) && (await isDirectoryLocked(member))) ||
      (has(FOREIGN_DATABASE) && (await isFileLocked(join(snapDirectory, FOREIGN_DATABASE)))),
  };
}

/** Says why a place that the user has named is not a member's, as after a typing error. */
export async function faultOfPlace(
  fs: Fs,
  { dataDirectory, walDirectory }: MemberPlace,
): Promise<string | undefined> {
  const isDirectory = async (path: string) => (await fs.stat(path))?.isDirectory === true;
  const notData = `${dataDirectory} is not the data directory of a member`;
  if (!(await isDirectory(dataDirectory))) return `${notData}: no such directory`;
  if (!(await isDirectory(join(dataDirectory, 'member'))))
    return `${notData}: it has no directory "member"`;
  if (walDirectory && !(await isDirectory(walDirectory)))
    return `--wal-dir ${walDirectory}: no such directory`;
  return undefined;
}

/** Returns the index in the name of a database that a leader has sent, or 0 for another name. */
export function receivedIndexOf(name: string): number {
  return Number.parseInt(/^([0-9a-f]{16})\.snap\.(?:db|lmdb)$/.exec(name)?.[1] ?? '0', 16);
}

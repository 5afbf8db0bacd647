import { basename, join, resolve } from 'node:path';
import { packingOf } from '../../base/packing.js';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { readBytes } from '../../base/platform/files/whole-file.js';
import { DATABASE_HEAD_BYTES, isDatabaseHead } from '../archives/database-head.js';
import { backupOf } from './file-names.js';

/* Tells a folder of other tools' snapshots from other directories, and its snapshots from other files. */

/** Checksums, logs, scripts and unfinished downloads, which lie beside snapshots and share their names. */
const OTHER_FILE =
  /^\.|\.(part|partial|tmp|sha\d*(sum)?|md5(sum)?|sig|json|ya?ml|log|out|err|txt|sh|crt|key|pem)([.-]\d+)?(\.gz)?$/i;
const SNAPSHOT_NAME = /snapshot|\.(db|snap)(\.|$)/i;
const TAR_NAME = /\.(tar|tgz)(\.|$)/i;
const OF_MEMBER = /^(member|db\.lmdb|.*\.wal|[\da-f]{16}(-[\da-f]{16})?\.snap(\.db)?)$/;
/** Gardener's deltas, and the files of a store that has lost its full backups. */
const OF_OTHER_STORE = /^(Incr-\d+-\d+-\d+|[\d-]{10}T[\d.-]{12}Z\.(?!db|snap))/;
/** What `date` puts into a name: numbers, days and months. */
const DATE_PART =
  /\d+|(?<![a-z])(mon|tue|wed|thu|fri|sat|sun|jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)[a-z]*/gi;

/** Whether a file may be a snapshot, as far as its name tells. */
export function mayBeSnapshot(name: string): boolean {
  return !OTHER_FILE.test(name);
}

/**
 * Whether a file that holds no database was meant to, like the empty file of a job that has failed.
 * @param sound the names of the snapshots beside it
 */
export function isNamedLikeSnapshot(name: string, sound: readonly string[]): boolean {
  const pattern = (text: string): string =>
    text.replace(/(\.(gz|zip|zst|age))+$/i, '').replace(DATE_PART, '0');
  return SNAPSHOT_NAME.test(name) || sound.some((other) => pattern(other) === pattern(name));
}

/** Whether a location is a directory that has snapshots, but no backups of etcdkit. */
export async function isSnapshotFolder(location: string): Promise<boolean> {
  let names: readonly string[];
  try {
    names = await nodeFs.readDirectory(location);
  } catch (error) {
    // The location is opened as something else next, which reports this in its own words.
    if (isSystemError(error)) return false;
    throw error;
  }
  const isForeign = (name: string): boolean =>
    backupOf(name) !== undefined || OF_MEMBER.test(name) || OF_OTHER_STORE.test(name);
  if (names.some(isForeign) || (basename(resolve(location)) === 'snap' && names.includes('db')))
    return false;
  // A directory with nothing but `db` stands for that database.
  for (const name of names.filter((each) => mayBeSnapshot(each) && each !== 'db')) {
    if (await beginsLikeSnapshot(join(location, name), name)) return true;
  }
  return false;
}

async function beginsLikeSnapshot(path: string, name: string): Promise<boolean> {
  try {
    // A pipe has no size, and must not be opened.
    const stat = await nodeFs.stat(path);
    if (stat === undefined || stat.isDirectory || stat.size === 0) return false;
    const head = await readBytes(nodeFs, path, DATABASE_HEAD_BYTES);
    return packingOf(head) === undefined ? isDatabaseHead(head) : !TAR_NAME.test(name);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return isErrno(error, 'EACCES') && SNAPSHOT_NAME.test(name);
  }
}

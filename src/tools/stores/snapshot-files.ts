import { join } from 'node:path';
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
/** These belong to a member, to Gardener's deltas, or to a store that has lost its full backups. */
const OF_OTHER_DIRECTORY =
  /^(member$|.*\.wal$|Incr-\d+-\d+-\d+|[\d-]{10}T[\d.-]{12}Z\.(?!db|snap))/;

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
    text.replace(/(\.(gz|zip|zst|age))+$/i, '').replace(/\d+/g, '0');
  return SNAPSHOT_NAME.test(name) || sound.some((other) => pattern(other) === pattern(name));
}

export function isNamedLikeTar(name: string): boolean {
  return TAR_NAME.test(name);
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
  if (names.some((name) => backupOf(name) !== undefined || OF_OTHER_DIRECTORY.test(name)))
    return false;
  for (const name of names.filter(mayBeSnapshot)) {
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
    return packingOf(head) === undefined ? isDatabaseHead(head) : !isNamedLikeTar(name);
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return isErrno(error, 'EACCES') && SNAPSHOT_NAME.test(name);
  }
}

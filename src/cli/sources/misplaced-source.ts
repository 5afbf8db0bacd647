/**
 * Hints for users who have put a file or an endpoint where a command expects a key, as in
 * `ls backup.db` or `get /a backup.db`. Such a line is valid, so it would silently find nothing.
 */
import { readdir, stat } from 'node:fs/promises';
import { isSystemError } from '../../base/platform/errno.js';
import { shellWord } from '../../base/shell-word.js';

export const SOURCE_NAME = /\.(db|gz|zst|age|etcd)\/?$|^context:|:\/\//;
const ADDRESS = /^(localhost|[\d.]{7,}|\[[\da-f:]+\]):\d+$|^[\w.-]+:2379$/;
/**
 * Matches the file names by which a data directory, a log or a directory of backups is recognized.
 */
const SOURCE_FILE = /^(member|wal)$|\.(wal|db\.gz|db\.zst)(\.age)?$/;

/**
 * Returns a hint for a command that has found no keys, if its first argument, the key prefix, looks
 * like the name of a source. Otherwise returns an empty string.
 */
export function misplacedSourceHint(
  command: string,
  [prefix = '', source]: readonly string[],
): string {
  if (source !== undefined || !SOURCE_NAME.test(prefix)) return '';
  return `a source is the second argument: etcdkit ${command} '' ${shellWord(prefix)}\n`;
}

/** Returns a warning if the second argument of `get` looks like a source. */
export async function rangeEndWarning(end: string): Promise<string> {
  if (!SOURCE_NAME.test(end) && !ADDRESS.test(end) && !(await isStored(end))) return '';
  return `Warning: the second argument is the end of a range of the cluster's keys; to read a file or another source, write --from ${shellWord(end)}\n`;
}

async function isStored(path: string): Promise<boolean> {
  try {
    if (path.includes('\0')) return false;
    return (
      (await stat(path)).isFile() || (await readdir(path)).some((name) => SOURCE_FILE.test(name))
    );
  } catch (error) {
    if (isSystemError(error)) return false;
    throw error;
  }
}

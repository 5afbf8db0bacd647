import { basename, join } from 'node:path';
import { fileSizes } from '../../../base/platform/files/file-sizes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { databasePath } from '../database/database.js';
import { isMemberFileError } from './member-file-error.js';

/* Says what takes the space in a data directory, for `data du`. The database is often the least. */

/** At most this many other files and directories are told apart, and as many that are left out. */
const MAX_NAMES = 1000;

/** The sorts of files in a member's directory, by their paths. The first that matches counts. */
const KINDS = {
  wal: /^member\/wal\/[^/]*\.wal$/,
  'prepared-wal': /^member\/wal\/[^/]*\.tmp$/,
  'broken-copy': /^member\/(wal|snap)\/[^/]*\.broken$/,
  'raft-snapshot': /^member\/snap\/[^/]*\.snap$/,
  'received-snapshot': /^member\/snap\/[^/]*\.snap\.(db|lmdb)$/,
  'unfinished-snapshot': /^member\/snap\/tmp[^/]*$/,
  'unfinished-defragmentation': /^member\/snap\/db\.tmp/,
} as const;

export type FileKind = keyof typeof KINDS | 'database' | 'other';

/** Some files of one kind. */
export interface FileGroup {
  readonly kind: FileKind;
  /** For `other`: the path of the file or directory. Empty for those beyond {@link MAX_NAMES}. */
  readonly name: string;
  count: number;
  bytes: number;
}

export interface DirectoryUsage {
  /** The largest first. Each file is in exactly one. */
  readonly groups: readonly FileGroup[];
  readonly bytes: number;
  readonly bytesOnDisk: number;
  /** Links, and directories that may not be read. */
  readonly leftOut: readonly string[];
}

/**
 * Returns undefined if a path is neither a data directory nor the directory `member` of one.
 * @throws ErrnoException
 */
export async function directoryUsage(
  fs: Fs,
  directory: string,
): Promise<DirectoryUsage | undefined> {
  const isDirectory = async (...names: string[]) =>
    (await fs.stat(join(directory, ...names)))?.isDirectory === true;
  if (!(await isDirectory())) return undefined;
  const isMember = !(await isDirectory('member'));
  if (isMember && !(await isDirectory('snap'))) return undefined;
  const above = isMember ? ['member'] : [];
  const used = await databaseName(fs, join(directory, isMember ? '' : 'member', 'snap'));
  const groups = new Map<string, FileGroup>();
  const total = { bytes: 0, bytesOnDisk: 0, leftOut: [] as string[] };
  for await (const { names, bytes, bytesOnDisk, isLeftOut } of fileSizes(directory)) {
    if (isLeftOut) {
      if (total.leftOut.length < MAX_NAMES) total.leftOut.push(names.join('/'));
      continue;
    }
    const path = [...above, ...names];
    const kind = kindOf(path.join('/'), used);
    const own = kind === 'other' ? itemOf(path) : '';
    const name = groups.size < MAX_NAMES || groups.has(`${kind} ${own}`) ? own : '';
    const group = groups.get(`${kind} ${name}`) ?? { kind, name, count: 0, bytes: 0 };
    groups.set(`${kind} ${name}`, group);
    group.count++;
    group.bytes += bytes;
    total.bytes += bytes;
    total.bytesOnDisk += bytesOnDisk;
  }
  return { ...total, groups: [...groups.values()].sort((a, b) => b.bytes - a.bytes) };
}

/** Returns the name of the database that the member uses; undefined if that is not known. */
async function databaseName(fs: Fs, snapDirectory: string): Promise<string | undefined> {
  try {
    return basename(await databasePath(fs, snapDirectory));
  } catch (error) {
    // The files are then listed by their names.
    if (isMemberFileError(error)) return undefined;
    throw error;
  }
}

function kindOf(path: string, database: string | undefined): FileKind {
  if (database !== undefined && path === `member/snap/${database}`) return 'database';
  const kinds = Object.keys(KINDS) as (keyof typeof KINDS)[];
  return kinds.find((kind) => KINDS[kind].test(path)) ?? 'other';
}

/** Returns the file, or the whole directory that somebody has put into those of the member. */
function itemOf(names: readonly string[]): string {
  const [first, second = ''] = names;
  const depth = first !== 'member' ? 1 : ['snap', 'wal'].includes(second) ? 3 : 2;
  return names.slice(0, depth).join('/') + (names.length > depth ? '/' : '');
}

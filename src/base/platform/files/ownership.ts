import type { Stats } from 'node:fs';
import { lstat, realpath, stat } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { isErrno } from '../errno.js';

export interface Ownership {
  /** The user and the group, as `chown` takes them. */
  readonly user: string;
  /** The same, or undefined for the current user. */
  readonly owner: string | undefined;
  /** The paths that the owner cannot write, because they belong to another user. */
  readonly foreignFiles: readonly string[];
  /** Whether the owner has more than the directory itself, which root's server may use too. */
  readonly isOwnerCertain: boolean;
  /** Also true for a symbolic link. */
  readonly isMountPoint: boolean;
}

/** Finds the user of a server's directory: the first other than root that owns one of its paths. */
export async function ownershipOf(directory: string, paths: readonly string[]): Promise<Ownership> {
  const found = new Map<string, Stats>();
  for (const path of paths) {
    try {
      found.set(path, await stat(path));
    } catch (error) {
      if (!isErrno(error, 'ENOENT', 'ENOTDIR')) throw error;
    }
  }
  const [own, parent] = [await stat(directory), await stat(resolve(directory, '..'))];
  const user = [...found.values()].find(({ uid }) => uid !== 0);
  const { uid, gid } = user ?? own;
  const isClosed = (file: Stats) =>
    file.uid !== uid && !(file.mode & (file.gid === gid ? 0o020 : 0o002));
  return {
    user: `${uid}:${gid}`,
    owner: uid === (process.geteuid?.() ?? uid) ? undefined : `${uid}:${gid}`,
    foreignFiles: [...found].flatMap(([path, file]) => (uid !== 0 && isClosed(file) ? path : [])),
    isOwnerCertain: user !== undefined,
    isMountPoint: own.dev !== parent.dev || (await lstat(resolve(directory))).isSymbolicLink(),
  };
}

/** Resolves the symbolic links in a path, as far as it exists. */
export async function realPathOf(path: string): Promise<string> {
  try {
    return await realpath(path);
  } catch (error) {
    if (!isErrno(error, 'ENOENT', 'ENOTDIR') || dirname(path) === path) throw error;
    return resolve(await realPathOf(dirname(path)), basename(path));
  }
}

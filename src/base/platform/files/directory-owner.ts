import { lchown, lstat, readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { isErrno } from '../errno.js';

/**
 * Runs `work`, and then gives the files that root has made in `directory` meanwhile to the owner of
 * the directory, so that a server that runs as that user can still open them.
 */
export async function keepingOwner<T>(directory: string, work: () => Promise<T>): Promise<T> {
  if (process.geteuid?.() !== 0) return work();
  const { uid, gid } = await stat(directory);
  if (uid === 0) return work();
  const before = await filesOfRoot(directory);
  try {
    return await work();
  } finally {
    for (const path of await filesOfRoot(directory)) {
      if (!before.includes(path)) await lchown(path, uid, gid).catch(unlessGone);
    }
  }
}

/**
 * Gives what root has created for a member to the owner of `directory`.
 * @param isParent whether the data directory is new, and `directory` is above it. Then a directory
 *   of everybody, or of the user of sudo, does not tell who runs the member.
 */
export async function giveToOwner(
  directory: string,
  paths: readonly string[],
  isParent: boolean,
): Promise<void> {
  if (process.geteuid?.() !== 0) return;
  const { uid, gid, mode } = await stat(directory);
  if (uid === 0 || (isParent && (mode & 0o002 || String(uid) === process.env.SUDO_UID))) return;
  // A directory comes last, so that its new owner cannot put links into it meanwhile.
  const give = async (path: string): Promise<void> => {
    const stats = await lstat(path);
    if (stats.uid !== 0 || (stats.isFile() && stats.nlink > 1)) return;
    if (stats.isDirectory()) for (const name of await readdir(path)) await give(join(path, name));
    await lchown(path, uid, gid).catch((error: unknown) => {
      // Without this right, as in some containers, root is a user like any other.
      if (!isErrno(error, 'EPERM', 'EINVAL')) throw error;
    });
  };
  for (const path of paths) await give(path);
}

async function filesOfRoot(directory: string): Promise<string[]> {
  const paths: string[] = [];
  for (const name of await readdir(directory)) {
    const stats = await lstat(join(directory, name)).catch(unlessGone);
    // A file with a second name was not made here.
    if (stats?.uid === 0 && stats.isFile() && stats.nlink === 1) paths.push(join(directory, name));
  }
  return paths;
}

function unlessGone(error: unknown): undefined {
  if (!isErrno(error, 'ENOENT')) throw error;
}

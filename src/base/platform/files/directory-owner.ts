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

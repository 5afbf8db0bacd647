import { lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { isErrno } from '../errno.js';

/** The unit of `blocks` in the result of `stat`, on every file system. */
const BLOCK_BYTES = 512;

export interface FileSize {
  /** The names that lead from the directory to the file. */
  readonly names: readonly string[];
  readonly bytes: number;
  /** Less than `bytes` if the file has holes or is compressed. */
  readonly bytesOnDisk: number;
  /** Set for a link, whose target is not counted, and for a directory that may not be read. */
  readonly isLeftOut?: true;
}

/**
 * Yields the sizes of all files below a directory. Like `du`, it follows no link, and counts a file
 * with several names once. A file that a running server removes meanwhile is skipped.
 * @throws ErrnoException
 */
export async function* fileSizes(directory: string): AsyncGenerator<FileSize> {
  const linked = new Set<string>();
  async function* visit(names: readonly string[]): AsyncGenerator<FileSize> {
    const path = join(directory, ...names);
    const leftOut = { names, bytes: 0, bytesOnDisk: 0, isLeftOut: true } as const;
    try {
      const stats = names.length === 0 ? undefined : await lstat(path);
      if (stats === undefined || stats.isDirectory()) {
        for (const name of await readdir(path)) yield* visit([...names, name]);
      } else if (stats.isSymbolicLink()) {
        yield leftOut;
      } else if (!linked.has(`${stats.dev}/${stats.ino}`)) {
        if (stats.nlink > 1) linked.add(`${stats.dev}/${stats.ino}`);
        yield { names, bytes: stats.size, bytesOnDisk: stats.blocks * BLOCK_BYTES };
      }
    } catch (error) {
      if (isErrno(error, 'EACCES')) yield leftOut;
      else if (!isErrno(error, 'ENOENT')) throw error;
    }
  }
  yield* visit([]);
}

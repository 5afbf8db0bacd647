import { existsSync, readdirSync, readFileSync, readlinkSync, realpathSync } from 'node:fs';
import { errnoError } from '../../src/base/platform/errno.js';
import type { Fs } from '../../src/base/platform/files/fs.js';
import { nodeFs } from '../../src/base/platform/files/node-fs.js';

/**
 * The real file system of Linux, which refuses what Windows would refuse for the files that this
 * process has open. LMDB needs real files, and wine cannot run it.
 *
 * LMDB opens its files, which it also maps, without letting others rename or remove them. Node.js
 * lets them, but even then the file cannot be replaced, nor its directory renamed.
 */
export const windowsRules: Fs = {
  ...nodeFs,
  guardsOpenFiles: true,
  async rename(from, to) {
    if (within(from, mappedFiles()).length > 0) throw errnoError('EBUSY', 'rename', from);
    const open = openFiles();
    const hasOpenContents = within(from, open).some((path) => path !== realpathSync(from));
    const isOnDirectory = (await nodeFs.stat(to))?.isDirectory === true;
    if (hasOpenContents || isOnDirectory || within(to, open).length > 0) {
      throw errnoError('EPERM', 'rename', from);
    }
    await nodeFs.rename(from, to);
  },
  async remove(path) {
    if (within(path, mappedFiles()).length > 0) throw errnoError('EBUSY', 'unlink', path);
    await nodeFs.remove(path);
  },
  async removeTree(path) {
    if (within(path, mappedFiles()).length > 0) throw errnoError('EBUSY', 'unlink', path);
    await nodeFs.removeTree(path);
  },
};

/** Returns those of `files` that are `path` or are below it. */
function within(path: string, files: readonly string[]): string[] {
  if (!existsSync(path)) return [];
  const real = realpathSync(path);
  return files.filter((file) => file === real || file.startsWith(`${real}/`));
}

function mappedFiles(): string[] {
  return readFileSync('/proc/self/maps', 'utf8').match(/\/.*/g) ?? [];
}

function openFiles(): string[] {
  return readdirSync('/proc/self/fd').flatMap((descriptor) => {
    try {
      return readlinkSync(`/proc/self/fd/${descriptor}`);
    } catch {
      // It has been closed since, like the one that listed the directory.
      return [];
    }
  });
}

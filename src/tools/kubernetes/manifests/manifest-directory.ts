import { readdir, rename, rm, rmdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isErrno, isSystemError } from '../../../base/platform/errno.js';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { ToolError } from '../../../base/tool-error.js';

/**
 * The subdirectory into which the files are written first. They are moved out of it at the end, so
 * that an interrupted run leaves no tree that looks complete.
 */
const STAGING = 'incomplete';
/** Only the owner may read the files, because manifests may hold Secrets. */
const FILE_MODE = 0o600;
const DIRECTORY_MODE = 0o700;

export type WriteManifest = (path: readonly string[], text: string) => Promise<void>;

/**
 * Provides the output directory of `manifests`, which must be new or empty, and runs `work` with a
 * function that writes a file into it. If `work` fails or writes nothing, the directory is left as
 * it was.
 * @throws ToolError
 */
export async function withManifestDirectory<T>(
  directory: string,
  work: (write: WriteManifest) => Promise<T>,
): Promise<T> {
  const staging = join(directory, STAGING);
  try {
    const isNew = await requireEmpty(directory);
    await nodeFs.makeDirectory(directory, { recursive: true, mode: DIRECTORY_MODE });
    await nodeFs.makeDirectory(staging, { mode: DIRECTORY_MODE });
    try {
      // Objects come in the order of their keys, so neighbours mostly share a folder.
      let made = staging;
      const result = await work(async (path, text) => {
        const file = join(staging, ...path);
        const folder = dirname(file);
        if (folder !== made)
          await nodeFs.makeDirectory(folder, { recursive: true, mode: DIRECTORY_MODE });
        made = folder;
        await writeFile(file, text, { flag: 'wx', mode: FILE_MODE });
      });
      for (const name of await readdir(staging)) {
        await rename(join(staging, name), join(directory, name));
      }
      return result;
    } finally {
      await rm(staging, { recursive: true, force: true });
      if (isNew && (await readdir(directory)).length === 0) await rmdir(directory);
    }
  } catch (error) {
    if (!isSystemError(error)) throw error;
    const message = fileErrorText(error.syscall ?? 'open', error.path ?? directory, error);
    throw new ToolError('failed', message, { cause: error });
  }
}

/** Refuses a directory that has files in it. Returns true if the directory does not exist yet. */
async function requireEmpty(directory: string): Promise<boolean> {
  const names = await readdir(directory).catch((error: unknown) => {
    if (isErrno(error, 'ENOENT')) return undefined;
    throw error;
  });
  if (names === undefined || names.length === 0) return names === undefined;
  throw new ToolError('failed', `${directory} is not empty`, {
    hint: names.includes(STAGING)
      ? 'An earlier run did not finish. Remove the directory, and run the command again.'
      : '"kubectl apply" would also apply what is there: name a new directory',
  });
}

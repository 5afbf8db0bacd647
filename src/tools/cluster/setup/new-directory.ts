import { open, readdir, rename, rm, rmdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { fileErrorText } from '../../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { syncHandle } from '../../../base/platform/files/sync-handle.js';
import { shownText } from '../../../base/shown-key.js';
import { ToolError } from '../../../base/tool-error.js';
import { makeDurableDirectory } from '../../../member/bootstrap/directories.js';

/*
 * Writes the output of `cluster init` so that a half-written set of keys and certificates is never
 * taken for a complete one, and no existing file is overwritten.
 */

/**
 * The subdirectory that holds the files until all are written. Only one command can create it, so
 * it also keeps out a second command that runs at the same time.
 */
const STAGING = 'incomplete';

export interface NewFile {
  /** Relative, with `/` between its parts. */
  readonly path: string;
  readonly text: string;
  /** Whether only the owner may read the file. */
  readonly isPrivate: boolean;
}

/**
 * Writes files durably into a directory that is empty or does not exist. After a failure it is
 * empty. After a crash it holds all files, or the directory `incomplete`.
 * @throws ToolError
 */
export async function writeNewDirectory(path: string, files: readonly NewFile[]): Promise<void> {
  try {
    await makeDurableDirectory(nodeFs, path);
    requireEmpty(path, await readdir(path));
    await nodeFs.makeDirectory(join(path, STAGING), { mode: 0o700 });
    await fill(path, files);
    await nodeFs.syncDirectory(path);
    await nodeFs.syncDirectory(dirname(resolve(path)));
  } catch (cause) {
    if (cause instanceof ToolError) throw cause;
    const message = fileErrorText('write', shownText(path), cause);
    throw new ToolError('failed', message, { cause });
  }
}

function requireEmpty(path: string, names: readonly string[]): void {
  if (names.length === 0) return;
  const hint = names.includes(STAGING)
    ? 'An earlier run did not finish. Remove the directory, and run the command again.'
    : 'Nothing is overwritten. Name a new directory with --to.';
  throw new ToolError('failed', `${shownText(path)} is not empty`, { hint });
}

/**
 * Writes the files into the staging directory, and then moves them up. Removes them on a failure.
 */
async function fill(path: string, files: readonly NewFile[]): Promise<void> {
  const staging = join(path, STAGING);
  const written = [staging];
  try {
    // Check again: another `cluster init` may have filled the directory between the first check and
    // the creation of the staging directory.
    requireEmpty(
      path,
      (await readdir(path)).filter((name) => name !== STAGING),
    );
    const folders = new Set<string>();
    for (const file of files) {
      const target = join(staging, file.path);
      await writeFile(target, file);
      for (let at = dirname(target); at !== staging; at = dirname(at)) folders.add(at);
    }
    for (const folder of folders) await nodeFs.syncDirectory(folder);
    for (const name of await readdir(staging)) {
      await rename(join(staging, name), join(path, name));
      written.push(join(path, name));
    }
    await rmdir(staging);
  } catch (error) {
    for (const each of written.reverse()) await rm(each, { recursive: true, force: true });
    throw error;
  }
}

async function writeFile(path: string, { text, isPrivate }: NewFile): Promise<void> {
  await nodeFs.makeDirectory(dirname(path), { recursive: true, mode: 0o755 });
  const handle = await open(path, 'wx', isPrivate ? 0o600 : 0o644);
  try {
    await handle.writeFile(text);
    await syncHandle(handle);
  } finally {
    await handle.close();
  }
}

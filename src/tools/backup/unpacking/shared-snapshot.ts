import { join } from 'node:path';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { removeIfPresent } from '../../../base/platform/files/whole-file.js';

const LINK = 'shared.db';

/**
 * Lets the sources of one command share the backup that was unpacked last. It begins empty. None of
 * them may change the snapshot, and it lasts until the source that has unpacked it is closed.
 */
export interface SharedSnapshot {
  last?: { readonly location: string; readonly path: string } | undefined;
}

interface Unpacking {
  /** The path or URL of the backup's file. */
  readonly location: string;
  /** The new snapshot, in a temporary directory. */
  readonly path: string;
  readonly directory: string;
}

/**
 * Runs `unpack`, unless the backup is the shared one. Each user has a hard link, and so can remove its
 * file when it likes.
 */
export async function unpackOnce(
  shared: SharedSnapshot,
  { location, path, directory }: Unpacking,
  unpack: () => Promise<void>,
): Promise<void> {
  const { last } = shared;
  if (last?.location === location && (await tryLink(last.path, path))) return;
  shared.last = undefined;
  if (last !== undefined) await removeIfPresent(nodeFs, last.path);
  await unpack();
  const link = join(directory, LINK);
  if (await tryLink(path, link)) shared.last = { location, path: link };
}

/** Returns false if the file is gone, or its file system has no hard links. */
async function tryLink(from: string, to: string): Promise<boolean> {
  try {
    await nodeFs.link(from, to);
    return true;
  } catch (error) {
    if (isSystemError(error)) return false;
    throw error;
  }
}

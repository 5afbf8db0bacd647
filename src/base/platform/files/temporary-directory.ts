import { writeFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { hold, KEPT_MARK, removeLeftovers } from './leftovers.js';
import { nodeFs } from './node-fs.js';
import { removeAtExit } from './removal-at-exit.js';
import { startWatchdog } from './removal-watchdog.js';
import { explainingFullDisk, guardDirectory, type Shortage, shortageFor } from './room.js';
import { inside, newDirectoryPath } from './temporary-names.js';

/*
 * The one place for plain data that is needed for a while. Only its owner can enter the directory.
 * It is removed by the first of these that gets the chance: the caller, the end of the process, a
 * watchdog that outlives the process, and the next run that makes one in the same place.
 */

const PRIVATE = 0o700;
/**
 * The caller gets a subdirectory, because a member locks its data directory and wants it empty. The
 * name is short, because the path of a socket in it may have only 103 bytes.
 */
const CONTENT = 'd';

/** A private directory that is removed when the process ends, in whatever way. */
export interface TemporaryDirectory {
  readonly path: string;
  remove(): Promise<void>;
  /** Leaves the directory to the user: nothing removes it any more. */
  keep(): void;
}

interface TemporaryOptions {
  /** Where the directory is created. Default: TMPDIR. */
  readonly parent?: string | undefined;
  /** Whether its files leave room on the disk and in memory, see `room.ts`. Default true. */
  readonly leavesRoom?: boolean;
  /** Is asked when the process exits or a signal ends it, and keeps the directory with true. */
  readonly isWorthKeeping?: () => boolean;
}

/** @param prefix `etcdkit-PURPOSE-`, or `.etcdkit-PURPOSE-` among the user's own files */
export async function temporaryDirectory(
  prefix: string,
  { parent = tmpdir(), leavesRoom = true, isWorthKeeping }: TemporaryOptions = {},
): Promise<TemporaryDirectory> {
  // First, because the leftovers may be what fills the disk.
  await removeLeftovers(parent);
  let root = newDirectoryPath(parent, prefix);
  const stops: (() => void)[] = [];
  const stop = (): void => {
    for (const each of stops.splice(0)) each();
  };
  const remove = async (): Promise<void> => {
    await nodeFs.removeTree(root);
    stop();
  };
  const keep = (): void => {
    // A file without content, for which even a full disk has room.
    writeFileSync(inside(root, KEPT_MARK), '', { mode: 0o600 });
    stop();
  };
  const isKeptAtExit = (): boolean => {
    if (isWorthKeeping?.() !== true) return false;
    keep();
    return true;
  };
  const cancelRemoval = removeAtExit(root);
  await mkdir(root, PRIVATE).catch((error: unknown) => {
    cancelRemoval();
    explainingFullDisk(root)(error);
  });
  stops.push(cancelRemoval);
  try {
    const held = await hold(root);
    root = held.path;
    stops.push(held.release, removeAtExit(root, isKeptAtExit), startWatchdog(root));
    if (leavesRoom) stops.push(guardDirectory(root));
    await removeLeftovers(parent, root);
    await mkdir(inside(root, CONTENT), PRIVATE).catch(explainingFullDisk(root));
  } catch (error) {
    await remove();
    throw error;
  }
  return { path: inside(root, CONTENT), remove, keep };
}

/** Says what a temporary file of this size would lack in TMPDIR. Undefined if it fits. */
export async function temporaryShortage(bytes: number): Promise<Shortage | undefined> {
  if ((await shortageFor(nodeFs, tmpdir(), bytes)) === undefined) return undefined;
  await removeLeftovers(tmpdir());
  return shortageFor(nodeFs, tmpdir(), bytes);
}

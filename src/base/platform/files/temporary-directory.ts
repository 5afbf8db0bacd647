import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { nodeFs } from './node-fs.js';
import { removeAtExit } from './removal-at-exit.js';
import { startWatchdog } from './removal-watchdog.js';
import { explainingFullDisk, guardDirectory } from './room.js';

/** A private directory that is removed when the process ends, in whatever way. */
export interface TemporaryDirectory {
  readonly path: string;
  remove(): Promise<void>;
}

interface TemporaryOptions {
  /** Where the directory is created. Default: TMPDIR. */
  readonly parent?: string;
  /** Whether its files leave room on the disk, see `room.ts`. Default true. */
  readonly leavesRoom?: boolean;
}

/** @param prefix prefix of the directory name */
export async function temporaryDirectory(
  prefix: string,
  { parent = tmpdir(), leavesRoom = true }: TemporaryOptions = {},
): Promise<TemporaryDirectory> {
  const start = join(parent, prefix);
  const path = await mkdtemp(start).catch(explainingFullDisk(start));
  const keepAtExit = removeAtExit(path);
  const stopWatchdog = startWatchdog(path);
  const stopGuard = leavesRoom ? guardDirectory(path) : undefined;
  return {
    path,
    async remove() {
      await nodeFs.removeTree(path);
      stopGuard?.();
      stopWatchdog();
      keepAtExit();
    },
  };
}

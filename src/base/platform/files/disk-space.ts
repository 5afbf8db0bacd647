import { type StatsFs, statfsSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { isSystemError } from '../errno.js';
import { availableMemory } from '../process/memory-limit.js';
import type { DiskSpace } from './fs.js';
import { isInMemory } from './volume-kinds.js';

/** See `Fs.diskSpace`. */
export function diskSpace(directory: string): Promise<DiskSpace | undefined> {
  return statfs(directory).then(spaceOf, unlessRefused);
}

export function diskSpaceSync(directory: string): DiskSpace | undefined {
  try {
    return spaceOf(statfsSync(directory));
  } catch (error) {
    return unlessRefused(error);
  }
}

/** ramfs, and FUSE file systems that do not implement the call, report a size of 0. */
function spaceOf(volume: StatsFs): DiskSpace | undefined {
  const { bavail, blocks, bsize } = volume;
  const disk = blocks === 0 ? undefined : { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
  if (!isInMemory(volume)) return disk;
  return { freeBytes: Infinity, totalBytes: Infinity, ...disk, memory: availableMemory() };
}

/** Some file systems refuse the call. If the directory itself is unusable, the write says so. */
function unlessRefused(error: unknown): undefined {
  if (!isSystemError(error)) throw error;
}

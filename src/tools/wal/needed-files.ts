import { dirname, join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { LogFile, LogFiles } from '../../storage/offline/find-log.js';
import { readSnapshotFile, snapshotNames } from '../../storage/offline/log-directory.js';
import type { LogOutline } from '../../storage/offline/log-outline.js';
import { SnapError } from '../../storage/snap/snap-error.js';

/**
 * Returns the files that a member reads at its start: from the one with its newest usable Raft
 * snapshot on. The list is empty if that file is gone, and undefined if the files do not tell.
 * @param outline may lack the first files
 * @param database the member's database, beside which the `.snap` files are
 */
export async function neededFiles(
  fs: Fs,
  { files, isWhole }: LogFiles,
  outline: LogOutline,
  database: { readonly path: string; readonly appliedIndex: number } | undefined,
): Promise<readonly LogFile[] | undefined> {
  if (!isWhole || database === undefined) return undefined;
  const isPartial = outline.segments.length < files.length;
  const isUsable = (index: number): boolean => {
    // A crash can leave a `.snap` file without its record in the WAL, and a start ignores it.
    const isRecorded = outline.snapshots.some((each) => each.index === index);
    const isInUnreadFile = isPartial && index < outline.firstIndex;
    return index <= outline.hardState.commit && (isRecorded || isInUnreadFile);
  };
  const start = await newestSnapshotIndex(fs, dirname(database.path), isUsable);
  if (start === undefined || start > database.appliedIndex) return undefined;
  const first = files.findLastIndex(({ index }) => index !== undefined && index <= start);
  return first < 0 ? [] : files.slice(first);
}

/** Returns 0 if there is no usable snapshot, and undefined if the files cannot be opened. */
async function newestSnapshotIndex(
  fs: Fs,
  directory: string,
  isUsable: (index: number) => boolean,
): Promise<number | undefined> {
  for (const name of await snapshotNames(fs, directory)) {
    try {
      const { index } = await readSnapshotFile(fs, join(directory, name));
      if (isUsable(index)) return index;
    } catch (error) {
      if (isSystemError(error)) return undefined;
      // A start skips a corrupt file too.
      if (!(error instanceof SnapError)) throw error;
    }
  }
  return 0;
}

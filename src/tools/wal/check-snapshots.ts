import { join } from 'node:path';
import { errorMessage } from '../../base/errors.js';
import { isErrno } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readSnapshotFile, snapshotNames } from '../../storage/offline/log-directory.js';
import type { LogOutline } from '../../storage/offline/log-outline.js';
import { SnapError } from '../../storage/snap/snap-error.js';
import { snapshotFileName } from '../../storage/snap/snapshot-file.js';

/** What `wal verify` reports about one `.snap` file. */
export interface SnapshotFacts {
  readonly name: string;
  /** Whether the log has a record of the snapshot and the snapshot's last entry is committed. */
  readonly isRecorded: boolean;
  /** Why the file cannot be used; undefined if it can. */
  readonly fault: string | undefined;
}

/**
 * The facts about a file, with the index of its snapshot's last entry; 0 if the log does not record
 * the file.
 */
interface Checked extends SnapshotFacts {
  readonly index: number;
}

/**
 * Checks that the `.snap` files of a member are valid, and that one of them covers the entries
 * that precede the log. A file without a record in the log is not a fault, because a crash can
 * occur between writing the file and writing the record.
 * @param isWhole whether the log was read without damage. Otherwise it is not known which entries a
 *   snapshot has to cover.
 * @throws ErrnoException
 */
export async function checkSnapshots(
  fs: Fs,
  directory: string,
  log: LogOutline,
  isWhole: boolean,
): Promise<{ snapshots: SnapshotFacts[]; problems: string[] }> {
  const { commit } = log.hardState;
  const recorded = new Map(
    log.snapshots
      .filter(({ index }) => index > 0 && index <= commit)
      .map(({ index, term }) => [snapshotFileName(term, index), index]),
  );
  const files: Checked[] = [];
  for (const name of await snapshotNames(fs, directory)) {
    const fault = await faultOf(fs, directory, name);
    files.push({ name, isRecorded: recorded.has(name), fault, index: recorded.get(name) ?? 0 });
  }
  const problems = files
    .filter(({ isRecorded, fault }) => isRecorded && fault !== undefined)
    .map(({ name, fault }) => `${name}: ${fault}`);
  // A member that starts can only replay the entries after the last gap.
  const firstIndex = log.gaps.length > 0 ? (log.gaps.at(-1)?.to ?? 0) + 1 : log.firstIndex;
  const good = files.filter(({ isRecorded, fault }) => isRecorded && fault === undefined);
  if (isWhole && firstIndex > 1 && !good.some(({ index }) => index >= firstIndex - 1)) {
    const text = `the log begins with entry ${firstIndex}, but no usable .snap file covers the earlier entries`;
    problems.push(text);
  }
  const snapshots = files.map(({ name, isRecorded, fault }) => ({ name, isRecorded, fault }));
  return { snapshots, problems };
}

async function faultOf(fs: Fs, directory: string, name: string): Promise<string | undefined> {
  try {
    const { index, term } = await readSnapshotFile(fs, join(directory, name));
    if (snapshotFileName(term, index) === name) return undefined;
    return `it holds the snapshot of term ${term} and index ${index}`;
  } catch (error) {
    if (error instanceof SnapError) return error.message;
    if (isErrno(error, 'EIO', 'EISDIR', 'ENOENT')) return errorMessage(error);
    throw error;
  }
}

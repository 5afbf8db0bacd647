import { join } from 'node:path';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { snapDirectoryOf } from '../../../storage/offline/log-directory.js';
import { backupOf } from '../../stores/file-names.js';

/* `backup restore` also takes the data directory of a member, as if that were a snapshot of it. */

/** A directory that has backups too is taken for a store. */
export async function isDataDirectory(location: string): Promise<boolean> {
  try {
    if ((await nodeFs.stat(snapDirectoryOf(location)))?.isDirectory !== true) return false;
    return (await nodeFs.readDirectory(location)).every((file) => backupOf(file) === undefined);
  } catch (error) {
    // The location is opened as a store next, which reports this in its own words.
    if (isSystemError(error)) return false;
    throw error;
  }
}

/**
 * Writes a snapshot with the member's database and the changes in its WAL.
 * @param scratch a temporary directory
 * @throws ShortfallError if the member's last state is not known
 */
export async function snapshotDataDirectory(
  location: string,
  path: string,
  scratch: string,
): Promise<void> {
  const { writeMemberSnapshot } = await import('../../replay/latest/member-snapshot.js');
  let count = 0;
  const temporaryDirectory = async (): Promise<string> => {
    const directory = join(scratch, `member-${count++}`);
    await nodeFs.makeDirectory(directory, { mode: 0o700 });
    return directory;
  };
  await writeMemberSnapshot(nodeFs, location, path, { temporaryDirectory });
}

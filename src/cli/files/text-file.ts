import { chmod, stat, writeFile } from 'node:fs/promises';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isAllowed, unlessMissing } from '../../base/platform/files/places.js';
import { replaceFile } from '../../base/platform/files/whole-file.js';
import { CommandFailure, ExitCode } from '../exit.js';

/**
 * Writes a text, such as a report, to a file that the user has named. Normally a complete new file
 * replaces the old one. That is impossible if the file is a mount point, as in a container, or
 * belongs to another user. It is then overwritten in place, if its permissions allow that.
 * @param isShared whether others may read it, as far as the umask or the old file allows
 * @throws CommandFailure if the file cannot be written
 */
export async function writeTextFile(
  path: string,
  text: string,
  { isShared = false } = {},
): Promise<void> {
  const sharedMode = isShared ? 0o666 : undefined;
  try {
    await replaceFile(nodeFs, path, text, { sharedMode, needsOwner: true }).catch(
      async (error: unknown) => {
        if (!isErrno(error, 'EBUSY', 'EACCES', 'EPERM', 'EROFS')) throw error;
        const old = isShared ? undefined : await stat(path).catch(unlessMissing);
        // The mode of another user's file is that user's choice.
        if (old?.isFile()) await isAllowed(chmod(path, old.mode & 0o700));
        return writeFile(path, text, { mode: sharedMode ?? 0o600 });
      },
    );
  } catch (error) {
    const operation = (isSystemError(error) && error.syscall) || 'open';
    throw new CommandFailure(ExitCode.Io, fileErrorText(operation, path, error), { cause: error });
  }
}

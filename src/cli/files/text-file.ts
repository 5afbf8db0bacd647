import { writeFile } from 'node:fs/promises';
import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { replaceFile } from '../../base/platform/files/whole-file.js';
import { CommandFailure, ExitCode } from '../exit.js';

/**
 * Writes a text, such as a report, to a file that the user has named. Normally a complete new file
 * replaces the old one. That is impossible if the file is a mount point, as in a container, or
 * belongs to another user. It is then overwritten in place, if its permissions allow that.
 * @throws CommandFailure if the file cannot be written
 */
export async function writeTextFile(path: string, text: string): Promise<void> {
  try {
    await replaceFile(nodeFs, path, text, { mode: 0o666, needsOwner: true }).catch(
      (error: unknown) => {
        if (!isErrno(error, 'EBUSY', 'EACCES', 'EPERM', 'EROFS')) throw error;
        return writeFile(path, text);
      },
    );
  } catch (error) {
    const operation = (isSystemError(error) && error.syscall) || 'open';
    throw new CommandFailure(ExitCode.Io, fileErrorText(operation, path, error), { cause: error });
  }
}

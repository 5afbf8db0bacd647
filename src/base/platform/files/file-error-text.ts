import { errorMessage, isError } from '../../errors.js';
import { errorCodeOf, isSystemError } from '../errno.js';
import { NoRoomError } from './no-room.js';

const SYSTEM_TEXTS: Readonly<Record<string, string>> = {
  ENOENT: 'no such file or directory',
  EACCES: 'permission denied',
  EPERM: 'operation not permitted',
  EISDIR: 'is a directory',
  ENOTDIR: 'not a directory',
  EEXIST: 'file exists',
  ENOSPC: 'no space left on device',
  EDQUOT: 'disk quota exceeded',
  ESTALE: 'stale file handle',
  EROFS: 'read-only file system',
  EIO: 'input/output error',
  EFBIG: 'file too large',
  EMFILE: 'too many open files',
  EPIPE: 'broken pipe',
  EBUSY: 'device or resource busy',
  ELOOP: 'too many levels of symbolic links',
};

/** Maps an error code to advice for the user. */
const REMEDIES: Readonly<Record<string, string>> = {
  ENOSPC: 'free some space, then start the server again',
  EDQUOT: 'free some space or raise the disk quota of this user, then start the server again',
  EROFS: 'mount it for writing; after a disk error the system makes it read-only (see its log)',
  EIO: 'the disk or its connection is faulty (see the system log)',
  EFBIG: 'raise the limit on the size of files (ulimit -f)',
  EMFILE: 'raise the limit on open files (ulimit -n)',
  EACCES: 'the user that runs the server needs write permission there',
  EPERM: 'the user that runs the server needs write permission there',
};

/** Returns Go's text for a failed file operation: `open <path>: no such file or directory`. */
export function fileErrorText(operation: string, path: string, error: unknown): string {
  const cause = SYSTEM_TEXTS[errorCodeOf(error)] ?? errorMessage(error);
  return `${operation} ${path}: ${cause}${error instanceof NoRoomError ? error.details : ''}`;
}

/**
 * Returns the message of an error. If the error or one of its causes is a failed file operation for
 * which there is advice, the message also contains the operation, the file, the reason and the
 * advice.
 */
export function failureText(error: unknown): string {
  if (!isError(error)) return String(error);
  const refusal = diskRefusalOf(error);
  // A temporary file or a backup has its own advice, and needs no restart.
  if (refusal === undefined || refusal instanceof NoRoomError) return error.message;
  const text = fileErrorText(refusal.syscall ?? 'write', placeOf(refusal) ?? '', refusal);
  const told = `${text} (${errorCodeOf(refusal)})`;
  const remedy = REMEDIES[errorCodeOf(refusal)] ?? '';
  if (error.message.includes(remedy)) return error.message;
  const whole = error.message.includes(refusal.message)
    ? error.message.replace(refusal.message, () => told)
    : `${error.message}: ${told}`;
  return `${whole}; ${remedy}`;
}

/** Returns the path of the file, or of a socket in the file system. */
function placeOf(error: NodeJS.ErrnoException & { address?: string }): string | undefined {
  const { path, address } = error;
  return path ?? (address?.startsWith('/') === true ? address : undefined);
}

/**
 * Finds a system error that names a file and has an entry in {@link REMEDIES}. Network errors use
 * some of the same codes, but have no path.
 */
function diskRefusalOf(error: Error): NodeJS.ErrnoException | undefined {
  for (let at: unknown = error; isError(at); at = at.cause) {
    if (isSystemError(at) && placeOf(at) !== undefined && errorCodeOf(at) in REMEDIES) return at;
  }
  return undefined;
}

/** Returns the message of an error. For a failed system call, returns Go's message. */
export function goErrorText(error: unknown): string {
  if (!isSystemError(error)) return errorMessage(error);
  return fileErrorText(error.syscall ?? 'open', error.path ?? '', error);
}

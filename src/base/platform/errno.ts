import { constants } from 'node:os';
import { isError } from '../errors.js';

/**
 * Returns the code of an error, such as `ENOENT`, or ''. Node.js has no name for some errors of
 * network file systems, such as EDQUOT and ESTALE, so those are looked up by their number.
 */
export function errorCodeOf(error: unknown): string {
  if (!isError(error)) return '';
  const { code = '', errno = 0 } = error as NodeJS.ErrnoException;
  if (!/^unknown/i.test(code)) return code;
  return Object.entries(constants.errno).find(([, number]) => number === -errno)?.[0] ?? code;
}

/** Whether `error` is a system error with one of `codes` (`ENOENT`, ...). */
export function isErrno(error: unknown, ...codes: string[]): boolean {
  return codes.includes(errorCodeOf(error));
}

/** Whether `error` comes from a failed system call. */
export function isSystemError(error: unknown): error is NodeJS.ErrnoException {
  return isError(error) && 'syscall' in error;
}

const TEXTS: Readonly<Record<string, string>> = {
  EACCES: 'permission denied',
  EBADF: 'bad file descriptor',
  EEXIST: 'file already exists',
  EIO: 'i/o error',
  EISDIR: 'illegal operation on a directory',
  EINVAL: 'invalid argument',
  ENOENT: 'no such file or directory',
  ENOSPC: 'no space left on device',
  ENOTDIR: 'not a directory',
  ENOTEMPTY: 'directory not empty',
  EPERM: 'operation not permitted',
  ESPIPE: 'invalid seek',
};

/**
 * Creates a system error like those of Node.js, for use by simulated disks and by offline tools
 * that cannot find a file.
 */
export function errnoError(code: string, syscall: string, path: string): NodeJS.ErrnoException {
  const text = TEXTS[code] ?? 'unknown error';
  const error: NodeJS.ErrnoException = new Error(`${code}: ${text}, ${syscall} '${path}'`);
  error.code = code;
  error.syscall = syscall;
  error.path = path;
  const number = constants.errno[code as keyof typeof constants.errno];
  if (number !== undefined) error.errno = -number;
  return error;
}

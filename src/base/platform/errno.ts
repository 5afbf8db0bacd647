import { constants } from 'node:os';
import { isError } from '../errors.js';

/** Whether `error` is a system error with one of `codes` (`ENOENT`, ...). */
export function isErrno(error: unknown, ...codes: string[]): boolean {
  return isError(error) && codes.includes((error as NodeJS.ErrnoException).code ?? '');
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

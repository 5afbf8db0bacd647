import { isError } from '../../errors.js';
import { isErrno } from '../errno.js';

/**
 * A file does not fit on its disk, or would use up the reserve of `room.ts`. It has the fields of the
 * system's error, so that both lead to the same exit code.
 */
export class NoRoomError extends Error {
  override readonly name = 'NoRoomError';
  readonly code = 'ENOSPC';
  readonly syscall = 'write';
  readonly path: string;
  /** What follows the system's words in a message: the sizes, and what the user can do. */
  readonly details: string;

  constructor(path: string, details: string, options?: ErrorOptions) {
    super(`ENOSPC: no space left on device, write '${path}'${details}`, options);
    this.path = path;
    this.details = details;
  }
}

/** Whether an error or one of its causes says that a file did not fit. */
export function isNoRoom(error: unknown): boolean {
  return isErrno(error, 'ENOSPC', 'EDQUOT') || (isError(error) && isNoRoom(error.cause));
}

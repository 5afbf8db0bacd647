import { isSystemError } from '../../../base/platform/errno.js';
import { isDatabaseDamage } from '../../../storage/offline/database.js';
import { NoLogError } from '../../../storage/offline/find-log.js';
import { DatabaseRowError } from '../../../storage/offline/row-error.js';
import { SnapError } from '../../../storage/snap/snap-error.js';
import { SnapshotChecksumError } from '../../../storage/snap/snapshot-checksum.js';
import { WalError } from '../../../storage/wal/wal-error.js';
import { DatabaseNotFoundError } from '../database/database.js';

/**
 * Whether an error says that the files of a member are missing, damaged or cannot be read. Tools
 * that examine broken members report such an error as a finding and continue. Any other error is a
 * fault of the program, and must not be hidden.
 */
export function isMemberFileError(error: unknown): boolean {
  return (
    error instanceof NoLogError ||
    error instanceof DatabaseNotFoundError ||
    error instanceof DatabaseRowError ||
    error instanceof SnapshotChecksumError ||
    error instanceof SnapError ||
    error instanceof WalError ||
    error instanceof SyntaxError ||
    isDatabaseDamage(error) ||
    isSystemError(error)
  );
}

import { isSystemError } from '../../base/platform/errno.js';
import { goErrorText } from '../../base/platform/files/file-error-text.js';
import { ToolError, type ToolErrorKind } from '../../base/tool-error.js';
import { DatabaseChangedError, isDatabaseDamage } from '../../storage/offline/database.js';
import { DatabaseRowError } from '../../storage/offline/row-error.js';
import { SnapshotChecksumError } from '../../storage/snap/snapshot-checksum.js';
import { BackupDamage } from '../archives/damage.js';
import { UnpackRefusal } from '../archives/refusal.js';
import { BackupKeyError } from '../encryption/encryption-keys.js';
import { DatabaseNotFoundError } from '../files/database/database.js';
import { SnapshotSaveError } from '../files/snapshots/snapshot-save.js';
import { isFileRefusal, StoreError, StoreLocationError } from '../stores/store.js';

/**
 * Turns the known errors of stores, encryption keys, files and databases into a {@link ToolError},
 * whose kind gives a backup command its exit code. Any other error is returned unchanged.
 */
export function backupError(error: unknown): unknown {
  if (error instanceof StoreError) return failure('io', error.message, error);
  if (error instanceof StoreLocationError) return failure('invalid-argument', error.message, error);
  if (error instanceof UnpackRefusal) {
    const message = `the file is not unpacked: ${error.message}`;
    return new ToolError('invalid-input', message, { cause: error, hint: error.hint });
  }
  if (error instanceof BackupKeyError) return failure('invalid-input', error.message, error);
  if (error instanceof SnapshotSaveError) {
    if (isSystemError(error.cause)) return failure('io', error.message, error);
    return failure('interrupted', `the snapshot is incomplete: ${error.message}`, error);
  }
  const isDamage =
    error instanceof BackupDamage ||
    isDatabaseDamage(error) ||
    error instanceof DatabaseRowError ||
    error instanceof DatabaseChangedError ||
    error instanceof DatabaseNotFoundError ||
    error instanceof SnapshotChecksumError;
  if (isDamage) return failure('failed', error.message, error);
  if (!isSystemError(error)) return error;
  return failure('io', goErrorText(error), error);
}

function failure(kind: ToolErrorKind, message: string, cause: unknown): ToolError {
  return new ToolError(kind, message, { cause });
}

/**
 * Whether a restore has failed because one file is damaged or refused, so that another backup may
 * still work.
 */
export function isLostFile(error: unknown): error is Error {
  const cause = error instanceof ToolError ? error.cause : error;
  return cause instanceof BackupDamage || isFileRefusal(cause);
}

/** Points to the other backups if the read of a history has failed because of one file. */
export function withOtherBackupHint(error: unknown): unknown {
  if (!(error instanceof ToolError) || !isLostFile(error) || error.hint !== undefined) return error;
  const hint = '"etcdkit backup list" shows the other backups, and --from STORE/NAME reads one';
  return new ToolError(error.kind, error.message, { cause: error.cause, hint });
}

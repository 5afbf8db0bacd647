import { isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { BackupKeyError } from '../../tools/backup/encryption-keys.js';
import { StoreError, StoreLocationError } from '../../tools/backup/store.js';
import { UnpackRefusal } from '../../tools/backup/unpacking/refusal.js';
import {
  DatabaseChangedError,
  DatabaseNotFoundError,
  isDatabaseDamage,
} from '../../tools/offline/database/database.js';
import { DatabaseRowError } from '../../tools/offline/database/row-error.js';
import { SnapshotChecksumError } from '../../tools/offline/database/snapshot-checksum.js';
import { SnapshotSaveError } from '../../tools/offline/snapshots/snapshot-save.js';
import { callFailure } from '../connection/session.js';
import { CommandFailure, ExitCode } from '../exit.js';

/**
 * Turns a backup error into the failure that ends the command. The exit codes are documented in
 * docs/backups.md.
 */
export function backupFailure(error: unknown): unknown {
  if (error instanceof CommandFailure) return error;
  if (error instanceof RpcError) {
    return callFailure(error, ExitCode.Interrupted, (text) => `the snapshot was cut off: ${text}`);
  }
  if (error instanceof StoreError) return failure(ExitCode.Io, error.message, error);
  if (error instanceof StoreLocationError) {
    return failure(ExitCode.BadArguments, error.message, error);
  }
  if (error instanceof UnpackRefusal) {
    const message = `the file is not unpacked: ${error.message}`;
    return new CommandFailure(ExitCode.InvalidInput, message, { cause: error, hint: error.hint });
  }
  if (error instanceof BackupKeyError) return failure(ExitCode.InvalidInput, error.message, error);
  if (error instanceof SnapshotSaveError) {
    if (isSystemError(error.cause)) return failure(ExitCode.Io, error.message, error);
    return failure(ExitCode.Interrupted, `the snapshot is incomplete: ${error.message}`, error);
  }
  const isDamage =
    isDatabaseDamage(error) ||
    error instanceof DatabaseRowError ||
    error instanceof DatabaseChangedError ||
    error instanceof DatabaseNotFoundError ||
    error instanceof SnapshotChecksumError;
  if (isDamage) return failure(ExitCode.Error, error.message, error);
  if (!isSystemError(error)) return error;
  const text = fileErrorText(error.syscall ?? 'open', error.path ?? '', error);
  return failure(ExitCode.Io, text, error);
}

function failure(exitCode: number, message: string, cause: unknown): CommandFailure {
  return new CommandFailure(exitCode, message, { cause });
}

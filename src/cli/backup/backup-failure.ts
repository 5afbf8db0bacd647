import { RpcError } from '../../protocol/proto/errors.js';
import { backupError } from '../../tools/backup/backup-error.js';
import { callFailure } from '../connection/session.js';
import { ExitCode, toolFailure } from '../exit.js';

/**
 * Turns a backup error into the failure that ends the command. The exit codes are documented in
 * docs/reference/commands.md.
 */
export function backupFailure(error: unknown): unknown {
  if (!(error instanceof RpcError)) return toolFailure(backupError(error));
  return callFailure(error, ExitCode.Interrupted, (text) => `the snapshot was cut off: ${text}`);
}

export function failBackup(error: unknown): never {
  throw backupFailure(error);
}

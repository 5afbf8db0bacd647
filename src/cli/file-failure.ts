import { fileErrorText } from '../base/platform/files/file-error-text.js';
import { CommandFailure, ExitCode } from './exit.js';

/**
 * Turns a failed file operation into a failure that is worded as etcd's tools, which are written in
 * Go, word it: `open backup.db: no such file or directory`.
 */
export function fileFailure(operation: string, path: string, error: unknown): CommandFailure {
  return new CommandFailure(ExitCode.Error, fileErrorText(operation, path, error), {
    cause: error,
  });
}

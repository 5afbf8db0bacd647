import { fileErrorText } from '../base/platform/files/file-error-text.js';
import { CommandFailure, ExitCode } from './exit.js';

/** Turns a failed file operation into a failure with Go's message. */
export function fileFailure(operation: string, path: string, error: unknown): CommandFailure {
  return new CommandFailure(ExitCode.Error, fileErrorText(operation, path, error), {
    cause: error,
  });
}

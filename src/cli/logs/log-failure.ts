import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { NoLogError } from '../../tools/logs/find-log.js';
import { logFault } from '../../tools/logs/log-fault.js';
import { SnapshotLoadError } from '../../tools/logs/open-log.js';
import { CommandFailure, ExitCode } from '../exit.js';

const NO_LOG =
  'a snapshot has no log: name the data directory of a member, or use history, diff or data du';
const NO_FILES =
  'the log is read from files: run this on the machine of the member, with its data directory';
const ENDPOINT = /^(https?:.*|[^/]*:\d+)$/;
const HINT = 'etcdkit wal grep prints what can be read; etcdkit wal verify reports the damage';

/**
 * Turns an error that ended a dump into a failure with etcd-dump-logs' message and, for some
 * errors, a hint for the user. Returns other errors unchanged.
 */
export function logFailure(error: unknown, walDirectory: string): unknown {
  if (error instanceof SnapshotLoadError) {
    const { cause, path } = error;
    const text = isSystemError(cause)
      ? fileErrorText('open', cause.path ?? path, cause)
      : error.message;
    return new CommandFailure(ExitCode.Error, `Failed loading snapshot: ${text}`, { cause });
  }
  if (error instanceof NoLogError) {
    const options = { cause: error, ...(error.isFile && { hint: NO_LOG }) };
    return new CommandFailure(ExitCode.Error, `Failed opening WAL: ${error.message}`, options);
  }
  if (isSystemError(error)) {
    const text = fileErrorText('open', error.path ?? walDirectory, error);
    const message = `Failed opening WAL: ${text}`;
    const hint = isErrno(error, 'ENOTDIR') ? NO_LOG : ENDPOINT.test(walDirectory) && NO_FILES;
    return new CommandFailure(ExitCode.Error, message, { cause: error, ...(hint && { hint }) });
  }
  const fault = logFault(error);
  if (fault === undefined) return error;
  const text = `Failed ${fault.doing} WAL: ${fault.text}`;
  if (fault.doing === 'opening') return new CommandFailure(ExitCode.Error, text, { cause: error });
  return new CommandFailure(ExitCode.Error, text, { cause: error, hint: HINT });
}

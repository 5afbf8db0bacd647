import { isErrno, isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import { NoLogError } from '../../storage/offline/find-log.js';
import { logFault } from '../../tools/wal/log-fault.js';
import { SnapshotLoadError } from '../../tools/wal/open-log.js';
import { CommandFailure, ExitCode } from '../exit.js';

const SNAPSHOT_HINT =
  'a snapshot has no WAL: name the data directory of a member, or use history, diff or data du';
const ENDPOINT_HINT =
  'the WAL is read from files: run this on the machine of the member, with its data directory';
const ENDPOINT = /^(https?:.*|[^/]*:\d+)$/;
const DAMAGE_HINT =
  'etcdkit wal grep prints what can be read; etcdkit wal verify reports the damage';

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
    const options = { cause: error, ...(error.isFile && { hint: SNAPSHOT_HINT }) };
    return new CommandFailure(ExitCode.Error, `Failed opening WAL: ${error.message}`, options);
  }
  if (isSystemError(error)) {
    const text = fileErrorText('open', error.path ?? walDirectory, error);
    const message = `Failed opening WAL: ${text}`;
    const hint = wrongPathHint(error, walDirectory);
    return new CommandFailure(ExitCode.Error, message, { cause: error, ...(hint && { hint }) });
  }
  const fault = logFault(error);
  if (fault === undefined) return error;
  const text = `Failed ${fault.doing} WAL: ${fault.text}`;
  if (fault.doing === 'opening') return new CommandFailure(ExitCode.Error, text, { cause: error });
  return new CommandFailure(ExitCode.Error, text, { cause: error, hint: DAMAGE_HINT });
}

/** Returns a hint if the user seems to have named a snapshot or an endpoint instead of a log. */
function wrongPathHint(error: unknown, path: string): string | undefined {
  if (isErrno(error, 'ENOTDIR')) return SNAPSHOT_HINT;
  return ENDPOINT.test(path) ? ENDPOINT_HINT : undefined;
}

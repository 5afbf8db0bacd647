import { errorMessage, isError } from '../../base/errors.js';
import { shortfallsOf } from '../../base/shortfall.js';
import { diagnosesOf } from '../../client/errors.js';
import { etcdErrorByMessage, GrpcCode, RpcError } from '../../protocol/proto/errors.js';
import { CommandFailure, ExitCode, toolFailure } from '../exit.js';

/*
 * etcd's exit codes do not tell an unreachable cluster from a wrong password, but a script should
 * retry only the first. With JSON output, such a failure therefore ends with a line of JSON on
 * stderr. So does an incomplete result, with its shortfalls. Scripts rely on the codes, which
 * docs/reference/command-line.md lists.
 */

type ErrorCode =
  | 'incomplete'
  | 'unreachable'
  | 'unavailable'
  | 'tls_failed'
  | 'unauthenticated'
  | 'permission_denied';

/** etcd sends these with a general status, such as InvalidArgument. */
const LOGIN_ERRORS: readonly string[] = [
  'AuthFailed',
  'UserEmpty',
  'AuthOldRevision',
  'NoPasswordUser',
];

/** Adds the line to a failure that has one of the codes. Other errors are returned unchanged. */
export function withErrorCode(thrown: unknown): unknown {
  const error = toolFailure(thrown);
  const listed = shortfallsOf(error).map(({ kind, text }) => ({ kind, message: text }));
  const shortfalls = listed.length > 0 ? listed : undefined;
  const code: ErrorCode | undefined = shortfalls ? 'incomplete' : codeOf(error);
  if (code === undefined) return thrown;
  const known = error instanceof CommandFailure ? error : undefined;
  const [message, cause] = [errorMessage(error), known?.cause ?? error];
  const line = JSON.stringify({
    error: { code, message: message || errorMessage(cause), shortfalls },
  });
  const hint = known?.hint === undefined ? line : `${known.hint}\n${line}`;
  return new CommandFailure(known?.exitCode ?? ExitCode.Error, message, { cause, hint });
}

/** Whether a missing user or certificate may have caused an error. */
export function mayLackLogin(error: unknown): boolean {
  const code = codeOf(error);
  return code === 'unauthenticated' || code === 'permission_denied' || code === 'tls_failed';
}

function codeOf(error: unknown): ErrorCode | undefined {
  if (!(error instanceof RpcError)) return isError(error) ? codeOf(error.cause) : undefined;
  const layers = diagnosesOf(error).map(({ layer }) => layer);
  if (layers.includes('deadline')) return 'unavailable';
  if (layers.includes('tls')) return 'tls_failed';
  if (layers.length > 0) return 'unreachable';
  if (LOGIN_ERRORS.includes(etcdErrorByMessage(error.message)?.reason ?? ''))
    return 'unauthenticated';
  switch (error.code) {
    case GrpcCode.Unauthenticated:
      return 'unauthenticated';
    case GrpcCode.PermissionDenied:
      return 'permission_denied';
    case GrpcCode.Unavailable:
    case GrpcCode.DeadlineExceeded:
      return 'unavailable';
    default:
      return undefined;
  }
}

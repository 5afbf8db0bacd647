import { isEtcdError } from '../../protocol/proto/errors.js';
import { CommandFailure } from '../exit.js';

/** Adds a hint to the failure if a member has refused a snapshot because of who asked for it. */
export function withSnapshotHint(failure: CommandFailure): CommandFailure {
  const { exitCode, message, cause } = failure;
  if (!isEtcdError(cause, 'PermissionDenied') && !isEtcdError(cause, 'UserEmpty')) return failure;
  const hint = 'only a user with the root role may take a snapshot: name one with --user or --cert';
  return new CommandFailure(exitCode, message, { cause, hint });
}

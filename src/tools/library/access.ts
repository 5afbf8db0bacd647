import { toError } from '../../base/errors.js';
import type { OperationOptions } from '../../base/operation.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { Secret } from '../../base/secret.js';
import { ToolError } from '../../base/tool-error.js';
import type { CallOptions } from '../../client/caller.js';
import type { ClientOptions } from '../../client/client.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { backupError } from '../backup/backup-error.js';
import type { DecryptionKeys } from '../encryption/encryption-keys.js';

/*
 * What the files of this folder share: the options for reading backups, time limits, and the
 * conversion of errors.
 *
 * The folder is the public API `etcdkit/tools`. Its functions copy options and results field by
 * field, so that the internal operations can change while the exported types stay the same.
 */

/**
 * The time limit of a call, unless `callTimeoutMillis` is set. The commands have the same default.
 */
const CALL_MILLIS = 5_000;

/** The options for reading backups. */
export interface BackupAccess extends OperationOptions {
  /** age identities (`AGE-SECRET-KEY-1…`), or the texts of private SSH keys. */
  readonly identities?: readonly string[] | undefined;
  readonly passphrase?: string | undefined;
  /** Is called with warnings, and with a line that says which backup was chosen. */
  readonly onNotice?: ((line: string) => void) | undefined;
}

export function keysOf({ identities = [], passphrase }: BackupAccess): DecryptionKeys {
  return {
    identities: identities.map((identity) => new Secret(identity)),
    passphrase: passphrase === undefined ? undefined : new Secret(passphrase),
  };
}

/** Returns a function that makes the options for a call that starts now. */
export function deadlines(
  { callTimeoutMillis = CALL_MILLIS }: Partial<ClientOptions>,
  signal?: AbortSignal,
): () => CallOptions {
  return () => ({ deadlineMillis: nodeClock.monotonicMillis() + callTimeoutMillis, signal });
}

/**
 * Converts any error into one that the API documents: the reason of an aborted signal, an RpcError
 * from a cluster, or else a {@link ToolError}.
 */
export function exportedError(error: unknown, signal: AbortSignal | undefined): unknown {
  if (signal?.aborted) return signal.reason;
  const known = backupError(error);
  if (known instanceof ToolError || known instanceof RpcError) return known;
  return new ToolError('failed', toError(known).message, { cause: known });
}

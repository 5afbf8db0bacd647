import { toError } from '../../base/errors.js';
import type { OperationOptions } from '../../base/operation.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { ToolError } from '../../base/tool-error.js';
import type { CallOptions } from '../../client/caller.js';
import type { ClientOptions } from '../../client/client.js';
import { RpcError } from '../../protocol/proto/errors.js';
import { backupError } from '../backup/backup-error.js';
import type { DecryptionKeys } from '../backup/encryption-keys.js';

/*
 * The files of this folder are `etcdkit/tools`. They copy options and results field by field, so
 * that the engines can change while the exported types stay.
 */

/** The time limit of a call, unless `callTimeoutMillis` is set. It is that of the commands. */
const CALL_MILLIS = 5_000;

/** The options for reading backups. */
export interface BackupAccess extends OperationOptions {
  /** age identities (`AGE-SECRET-KEY-1…`), or the texts of private SSH keys. */
  readonly identities?: readonly string[] | undefined;
  readonly passphrase?: string | undefined;
  /** Gets warnings, and which backup was chosen. */
  readonly onNotice?: ((line: string) => void) | undefined;
}

export function keysOf({ identities = [], passphrase }: BackupAccess): DecryptionKeys {
  return { identities, passphrase };
}

export function deadlines(
  { callTimeoutMillis = CALL_MILLIS }: Partial<ClientOptions>,
  signal?: AbortSignal,
): () => CallOptions {
  return () => ({ deadlineMillis: nodeClock.monotonicMillis() + callTimeoutMillis, signal });
}

/** Returns the reason of the signal, an RpcError from a cluster, or else a {@link ToolError}. */
export function exportedError(error: unknown, signal: AbortSignal | undefined): unknown {
  if (signal?.aborted) return signal.reason;
  const known = backupError(error);
  if (known instanceof ToolError || known instanceof RpcError) return known;
  return new ToolError('failed', toError(known).message, { cause: known });
}

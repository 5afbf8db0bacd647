import { isoText } from '../../../base/period.js';
import { ToolError } from '../../../base/tool-error.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import { backupError } from '../backup-error.js';
import { KeyTrial } from '../encryption/key-ids.js';
import { keyText } from '../manifest.js';
import { type Chain, completeMillis } from '../segments/chain.js';
import type { StoreAccess } from './chain-rows.js';

/**
 * Returns the error of a failed read of a backup, as a user should see it. The backup may be
 * encrypted for a key that the user has not given, for example because the encryption key was
 * changed since. The error then gets a hint that names the missing key, and says from which time on
 * the history can be read without it.
 * @param chains all backups of the history, oldest first
 */
export async function withMissingKeyHint(
  failure: unknown,
  failed: Chain,
  chains: readonly Chain[],
  { store, keys }: StoreAccess,
): Promise<unknown> {
  const error = backupError(failure);
  if (!(error instanceof ToolError && error.cause instanceof BackupKeyError)) return error;
  if (failed.manifest.key_ids === undefined) return error;
  const hints = [`it needs the key ${keyText(failed.manifest)}; --identity can be repeated`];
  // Finding that time needs further requests to the store. If they fail, the second hint is left
  // out, so that their error does not hide the first one.
  const since = await readableSince(chains, new KeyTrial(store, keys)).catch(() => undefined);
  if (since !== undefined)
    hints.push(`the changes that need no further key are those of --since=${isoText(since)}`);
  return new ToolError(error.kind, error.message, { cause: error.cause, hint: hints.join('\n') });
}

/**
 * Returns the time after which all backups open with the given keys; undefined if the last does
 * not.
 */
async function readableSince(
  chains: readonly Chain[],
  trial: KeyTrial,
): Promise<number | undefined> {
  let oldestReadable: Chain | undefined;
  for (const chain of chains.toReversed()) {
    if (await trial.opens(chain.manifest)) oldestReadable = chain;
    else if (oldestReadable === undefined) return undefined;
    else return Math.max(chain.untilMillis, completeMillis(oldestReadable.manifest)) + 1;
  }
  return undefined;
}

import { BackupDamage } from '../../archives/damage.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import { isFileRefusal, StoreError } from '../../stores/store.js';

/**
 * An error that concerns only one backup. It is reported, and the other backups are still checked.
 */
export type Problem = BackupDamage | BackupKeyError | StoreError;

/** Returns an error that concerns only one backup, and throws any other. */
export function asProblem(error: unknown): Problem {
  if (error instanceof BackupKeyError || error instanceof BackupDamage) return error;
  if (isFileRefusal(error) && !error.isMissing) return error;
  throw error;
}

export function stateOf(error: Problem): {
  state: 'damaged' | 'unreadable' | 'refused';
  problem: string;
} {
  const problem = error.message;
  if (error instanceof StoreError) return { state: 'refused', problem };
  return { state: error instanceof BackupDamage ? 'damaged' : 'unreadable', problem };
}

/** The content of a backup is sound, but no member could serve it. */
export class DrillFailure extends BackupDamage {
  override readonly name = 'DrillFailure';
}

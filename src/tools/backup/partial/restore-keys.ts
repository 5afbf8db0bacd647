import {
  type BulkWriteOptions,
  bulkWrite,
  type GuardedWrite,
  type WriteOutcome,
} from '../../../client/bulk-write.js';
import type { KeyDifference } from './key-differences.js';

export interface RestoreKeysOptions extends BulkWriteOptions {
  /** Whether to replace values that may be newer than the backup. */
  readonly overwrites: boolean;
  /** Whether to delete keys that were created since the backup. */
  readonly deletesCreated: boolean;
  /**
   * The cluster's revision when the differences were shown. Keys that changed after it are left
   * alone, whatever the other options say.
   */
  readonly shownRevision: number;
  /** Passes on the writes that are to be made. Default: all. */
  readonly filter?: (writes: AsyncIterable<GuardedWrite[]>) => AsyncIterable<GuardedWrite[]>;
}

/**
 * Puts back the keys of a backup. An interrupted run can be repeated.
 * @yields the result for each key that had to be written or deleted
 * @throws EtcdError, CallError
 */
export function restoreKeys(
  differences: AsyncIterable<KeyDifference>,
  options: RestoreKeysOptions,
): AsyncGenerator<WriteOutcome[]> {
  const all = writes(differences, options);
  return bulkWrite(options.filter?.(all) ?? all, options);
}

async function* writes(
  differences: AsyncIterable<KeyDifference>,
  options: RestoreKeysOptions,
): AsyncGenerator<GuardedWrite[]> {
  for await (const difference of differences) {
    if (!isRestored(difference, options)) continue;
    const { key, stored, kind } = difference;
    const notAfter = kind === 'added' ? 0 : options.shownRevision;
    const content = stored && { value: stored.value, lease: stored.lease };
    yield [{ key, content, notAfter }];
  }
}

/** Whether the key is to be written or deleted. */
export function isRestored(
  { kind }: KeyDifference,
  { overwrites, deletesCreated }: Pick<RestoreKeysOptions, 'overwrites' | 'deletesCreated'>,
): boolean {
  if (kind === 'conflict') return overwrites;
  if (kind === 'created') return deletesCreated;
  return kind !== 'unchanged';
}

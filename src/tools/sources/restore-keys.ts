import type { GuardedWrite } from '../../client/bulk-write.js';
import type { SourceRange } from './source.js';
import { type SourceState, sourceDifferences } from './source-diff.js';

export interface RestoreKeysOptions {
  /** Whether to also restore keys that still exist but have changed. Default: false. */
  readonly overwrites?: boolean | undefined;
  /** Called for each changed key that is not restored because `overwrites` is off. */
  readonly onKept?: ((key: Buffer) => void) | undefined;
}

/**
 * Yields the writes that restore the keys in a range that existed in `past` but have been deleted
 * since. A write has no effect if another client changes its key in the meantime. Keys that were
 * created after `past` are kept.
 */
export async function* restoringWrites(
  past: SourceState,
  now: SourceState,
  range: SourceRange,
  { overwrites = false, onKept }: RestoreKeysOptions = {},
): AsyncGenerator<GuardedWrite[]> {
  for await (const differences of sourceDifferences(past, now, range)) {
    const writes: GuardedWrite[] = [];
    for (const { key, before, after } of differences) {
      if (before === undefined) continue;
      const { value, lease } = before;
      const notAfter = after?.modRevision ?? 0;
      if (after === undefined || overwrites) {
        writes.push({ key, content: { value, lease }, notAfter });
      } else {
        onKept?.(key);
      }
    }
    yield writes;
  }
}

import { originsOf } from './abilities.js';
import type { KeyChange } from './key-history.js';
import type { KeySource, RequestOrigin, SourceRange } from './source.js';

/** A change, with the request that made it if a log shows for certain which one that was. */
export interface OriginalChange extends KeyChange {
  readonly origin?: RequestOrigin | undefined;
}

/**
 * Adds to changes who made them, and when, if the source has a log. In a range of keys, changes
 * without a user or a lease that ended stay as they are.
 */
export async function* withOrigins(
  batches: AsyncIterable<readonly KeyChange[]>,
  source: KeySource,
  range: SourceRange,
): AsyncGenerator<readonly OriginalChange[]> {
  let origins: ReadonlyMap<number, RequestOrigin> | undefined;
  for await (const changes of batches) {
    if (changes.length > 0) origins ??= await originsOf(source, range);
    yield changes.map((change) => {
      const origin = change.gap ? undefined : origins?.get(change.keyValue.modRevision);
      const isShown =
        origin !== undefined &&
        (origin.user !== '' || origin.endedLease !== undefined || range.rangeEnd.length === 0);
      return isShown ? { ...change, origin } : change;
    });
  }
}

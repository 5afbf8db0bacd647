import { originsOf } from './abilities.js';
import type { KeyChange } from './key-history.js';
import type { KeySource, RequestOrigin, SourceRange } from './source.js';

/** A change, with the request that made it if a log shows for certain which one that was. */
export interface OriginalChange extends KeyChange {
  readonly origin?: RequestOrigin | undefined;
}

/**
 * Adds to each change the request that made it, if the source has a write-ahead log. `history`
 * prints an extra line with the request's user and time.
 *
 * For a single key, every known request is added. For a range of keys that would be too many lines,
 * so a request is added only if it names a user, or if it is the expiry or revocation of a lease.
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

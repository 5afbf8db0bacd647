import { originsOf } from './abilities.js';
import type { KeyChange } from './key-history.js';
import type { KeySource, RequestOrigin, SourceRange } from './source.js';

/** A change, with the request that made it if a log shows for certain which one that was. */
export interface OriginalChange extends KeyChange {
  readonly origin?: RequestOrigin | undefined;
}

/** Adds to each change the request that made it, if the source has a write-ahead log. */
export async function* withOrigins(
  batches: AsyncIterable<readonly KeyChange[]>,
  source: KeySource,
  range: SourceRange,
): AsyncGenerator<readonly OriginalChange[]> {
  let origins: ReadonlyMap<number, RequestOrigin> | undefined;
  for await (const changes of batches) {
    if (changes.length > 0) origins ??= await originsOf(source, range);
    if (!origins?.size) {
      yield changes;
      continue;
    }
    yield changes.map((change) => {
      const origin = change.gap ? undefined : origins?.get(change.keyValue.modRevision);
      return origin === undefined ? change : { ...change, origin };
    });
  }
}

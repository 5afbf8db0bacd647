import { isEtcdError } from '../../proto/errors.js';
import type { KeyValue } from '../../proto/gen/mvccpb/kv.js';
import type { KeyChange } from '../../sources/key-history.js';
import { type KeySource, keyAt } from '../../sources/source.js';

/** Why {@link keyVersions} ended. */
export type VersionsEnd = 'created' | 'compacted';

/**
 * Yields the versions of a key, newest first, each together with its previous version. Each step
 * reads only one key, so this is cheap enough for a busy cluster. Versions from before a deletion
 * of the key are not found.
 */
export async function* keyVersions(
  source: Pick<KeySource, 'page'>,
  newest: KeyValue,
): AsyncGenerator<KeyChange, VersionsEnd> {
  let keyValue = newest;
  for (;;) {
    const previous = keyValue.version === 1 ? undefined : await versionBefore(source, keyValue);
    yield { isDelete: false, keyValue, previous };
    if (previous === undefined) return keyValue.version === 1 ? 'created' : 'compacted';
    keyValue = previous;
  }
}

/** Returns the previous version of a key, or undefined if that version has been compacted. */
async function versionBefore(
  source: Pick<KeySource, 'page'>,
  { key, modRevision }: KeyValue,
): Promise<KeyValue | undefined> {
  try {
    return await keyAt(source, key, modRevision - 1);
  } catch (error) {
    if (isEtcdError(error, 'Compacted')) return undefined;
    throw error;
  }
}

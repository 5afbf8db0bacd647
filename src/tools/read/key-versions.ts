import { RollbackError } from '../../client/errors.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import type { KeyChange } from '../sources/key-history.js';
import { type KeySource, keyAt } from '../sources/source.js';

/** Why {@link keyVersions} ended. */
export type VersionsEnd = 'created' | 'compacted';

/**
 * Yields the versions of a key, newest first, each together with its previous version. Each step
 * reads only one key, so this is cheap enough for a busy cluster. Versions from before a deletion
 * of the key are not found.
 */
export async function* keyVersions(
  source: Pick<KeySource, 'page' | 'kind'>,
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

/**
 * Returns the previous version of a key, or undefined if that version has been compacted.
 * @throws RollbackError if the source no longer has the history that led to this version
 */
async function versionBefore(
  source: Pick<KeySource, 'page' | 'kind'>,
  { key, modRevision, createRevision, version }: KeyValue,
): Promise<KeyValue | undefined> {
  try {
    const previous = await keyAt(source, key, modRevision - 1);
    const isOther = previous?.createRevision !== createRevision || previous.version !== version - 1;
    // In a cluster, the revision before a change must have the key's previous version. If it does
    // not, the cluster was restored in the meantime. In a file the cause may be damage, which the
    // source reports by itself.
    if (isOther && source.kind === 'cluster') throw RollbackError.otherHistory(modRevision);
    return previous;
  } catch (error) {
    if (isEtcdError(error, 'Compacted')) return undefined;
    throw error;
  }
}

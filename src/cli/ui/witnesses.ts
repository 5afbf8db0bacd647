import { hash } from 'node:crypto';
import { EMPTY_BYTES } from '../../base/bytes.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import type { CountingSource } from '../../tools/sources/abilities.js';
import type { SourceChange } from '../../tools/sources/source.js';

/** More than one is kept, because clients may repeat a write after a restore. */
const KEPT_CHANGES = 8;

interface Witness {
  readonly key: Buffer;
  readonly revision: number;
  /** Of the value; undefined for a deletion. */
  readonly digest: string | undefined;
}

/**
 * The newest changes that the page has read. A restored cluster can have its old id and reach its
 * old revisions again, but it does so with other changes.
 */
export class Witnesses {
  /** Oldest first. */
  #kept: readonly Witness[] = [];

  /** @param changes in the order in which they happened */
  add(changes: readonly SourceChange[]): void {
    const added = changes.slice(-KEPT_CHANGES).map(({ isDelete, keyValue }) => ({
      // A copy, because the key is a part of a whole response.
      key: Buffer.from(keyValue.key),
      revision: keyValue.modRevision,
      digest: isDelete ? undefined : hash('sha256', keyValue.value),
    }));
    this.#kept = [...this.#kept, ...added]
      .filter((one, at, all) => all.findLastIndex((other) => isOfSameKey(one, other)) === at)
      .sort((a, b) => a.revision - b.revision)
      .slice(-KEPT_CHANGES);
  }

  /**
   * Looks the changes up in a cluster. Returns the newest revision that it is found to share, 0 if
   * a compaction hides that, and undefined if it has another history.
   * @param asksAll whether to ask for more than the newest change
   */
  async sharedRevision(cluster: CountingSource, asksAll: boolean): Promise<number | undefined> {
    let shared = 0;
    for (const witness of asksAll ? this.#kept : this.#kept.slice(-1)) {
      try {
        if (!(await isIn(cluster, witness))) return undefined;
        shared = witness.revision;
      } catch (error) {
        if (isEtcdError(error, 'FutureRev')) return undefined;
        if (!isEtcdError(error, 'Compacted')) throw error;
      }
    }
    return shared;
  }
}

/** Of two changes of a key in one revision, a read shows only the later. */
function isOfSameKey(one: Witness, other: Witness): boolean {
  return one.revision === other.revision && one.key.equals(other.key);
}

async function isIn(cluster: CountingSource, { key, revision, digest }: Witness): Promise<boolean> {
  // Unlike `page`, this is never answered from a copy of the cluster.
  const read = async (at: number) => {
    const range = { key, rangeEnd: EMPTY_BYTES };
    const keysOnly = digest === undefined;
    return (await cluster.countedPage({ range, revision: at, limit: 1, keysOnly })).keyValues[0];
  };
  const found = await read(revision);
  if (digest === undefined) return found === undefined && (await read(revision - 1)) !== undefined;
  return found?.modRevision === revision && hash('sha256', found.value) === digest;
}

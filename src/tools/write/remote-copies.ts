import type { ConditionalWrite, KeyVersion, WriteOutcome } from '../../client/bulk-write.js';

/*
 * `mv` deletes an original only while its copy exists. Within a cluster one transaction compares
 * both, but none reaches into a second cluster. So the copies of each batch are read before its
 * deletion and again after it, and an original whose copy has changed in between is put back. Of two
 * opposite moves that delete both names at once, at least one then sees that and keeps the value.
 */

export interface Removal extends ConditionalWrite {
  /** What the deleted key has, in case it must be put back. */
  readonly original?: ConditionalWrite['content'];
}

export type BulkWrite = <Write extends ConditionalWrite>(
  batches: AsyncIterable<readonly Write[]> | Iterable<readonly Write[]>,
) => AsyncGenerator<WriteOutcome<Write>[]>;

/** Returns those of the keys that are no longer at their version. */
export type FindChanged = (versions: readonly KeyVersion[]) => Promise<ReadonlySet<KeyVersion>>;

/**
 * Like `bulkWrite`, for deletions whose `requires` is a key of another cluster.
 * @param write writes to the cluster of the originals
 * @param findChanged reads the cluster of the copies
 */
export async function* deleteWhileCopied<Write extends Removal>(
  batches: AsyncIterable<readonly Write[]>,
  write: BulkWrite,
  findChanged: FindChanged,
): AsyncGenerator<WriteOutcome<Write>[]> {
  const withoutCopy = async (removals: readonly Write[]): Promise<Write[]> => {
    const changed = await findChanged(removals.flatMap(({ requires }) => requires ?? []));
    return removals.filter(({ requires }) => requires !== undefined && changed.has(requires));
  };
  for await (const batch of batches) {
    const kept = new Set(await withoutCopy(batch));
    const sent = batch.filter((removal) => !kept.has(removal));
    const outcomes = new Map<Write, WriteOutcome<Write>>();
    // After an error the second check and the way back are still owed, so it is thrown last.
    const errors: unknown[] = [];
    try {
      const local = sent.map((removal) => ({ ...removal, requires: undefined, removal }));
      for await (const some of write([local]))
        for (const each of some)
          outcomes.set(each.write.removal, { ...each, write: each.write.removal });
    } catch (error) {
      errors.push(error);
    }
    // A deletion without an answer may have been applied, and a copy that cannot be read may be gone.
    const deleted = sent.filter((each) => (outcomes.get(each)?.result ?? 'written') === 'written');
    const orphans = await withoutCopy(deleted).catch((error: unknown) => {
      errors.push(error);
      return deleted;
    });
    try {
      const puts = orphans.map(({ key, original }) => ({ key, content: original, notAfter: 0 }));
      for await (const _written of write([puts]));
      for (const removal of orphans) if (outcomes.has(removal)) kept.add(removal);
    } catch (error) {
      errors.push(error);
    }
    for (const each of kept) outcomes.set(each, { write: each, result: 'newer', revision: 0 });
    yield [...outcomes.values()];
    if (errors.length > 0) throw errors[0];
  }
}

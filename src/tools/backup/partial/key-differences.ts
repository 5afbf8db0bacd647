import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { keyPairs } from '../../sources/key-pairs.js';
import { type KeySource, keyAt, keyPages, type SourceRange } from '../../sources/source.js';

/** How a key of a backup compares with the same key of a cluster. */
export type DifferenceKind =
  /** Only the backup has the key. */
  | 'added'
  /** The cluster has an older value, for example because it was restored from an earlier backup. */
  | 'changed'
  /** The cluster has a different value, possibly a newer one than the backup's. */
  | 'conflict'
  /** Only the cluster has the key. */
  | 'created'
  | 'unchanged';

export interface KeyDifference {
  readonly kind: DifferenceKind;
  readonly key: Buffer;
  readonly stored: KeyValue | undefined;
  readonly current: KeyValue | undefined;
}

/** The keys of a source at a revision. */
export interface KeysAt {
  readonly source: Pick<KeySource, 'page'>;
  readonly revision: number;
}

/**
 * Compares the keys of a range in key order. A key with the same value on both sides counts as
 * unchanged, even if its revisions or leases differ.
 */
export async function* keyDifferences(
  backup: BackupKeys,
  cluster: KeysAt,
  range: SourceRange,
): AsyncGenerator<KeyDifference> {
  const pairs = keyPairs(keysOf(backup, range), keysOf(cluster, range));
  for await (const { key, left: stored, right: current } of pairs) {
    let kind: DifferenceKind;
    if (stored === undefined) kind = 'created';
    else if (current === undefined) kind = 'added';
    else if (stored.value.equals(current.value)) kind = 'unchanged';
    else kind = (await hadBefore(backup, current)) ? 'changed' : 'conflict';
    yield { kind, key, stored, current };
  }
}

interface BackupKeys extends KeysAt {
  /** Revision of the last compaction, or 0. */
  readonly compacted: number;
}

/**
 * Whether the cluster's value is an earlier version of the key in the backup's history. Comparing
 * revisions is not enough, because a restored cluster reuses revision numbers.
 */
async function hadBefore(
  { source, revision, compacted }: BackupKeys,
  { key, modRevision, value }: KeyValue,
): Promise<boolean> {
  if (modRevision > revision) return false;
  const past = await keyAt(source, key, Math.max(modRevision, compacted));
  return past?.modRevision === modRevision && past.value.equals(value);
}

async function* keysOf({ source, revision }: KeysAt, range: SourceRange): AsyncGenerator<KeyValue> {
  for await (const { keyValues } of keyPages(source, { range, revision })) yield* keyValues;
}

/**
 * Says how far the segments of a backup reach, for `backup list`, and checks the segments, for
 * `backup verify`.
 */
import { errorMessage } from '../../../base/errors.js';
import { isoText } from '../../../base/period.js';
import { BackupDamage } from '../../archives/damage.js';
import type { DecryptionKeys } from '../../encryption/encryption-keys.js';
import type { BackupStore } from '../../stores/store.js';
import type { Manifest } from '../manifest.js';
import { type Chain, chainOf } from './chain.js';
import { SegmentDamage } from './continuation.js';
import { readHistory } from './history.js';
import type { Segment } from './segment.js';
import type { SegmentContent } from './segment-content.js';
import { listSegments, SegmentReader } from './segment-store.js';

/** The end of the changes that are stored after a full backup. */
export interface StoredChanges {
  /** The last revision that can be restored. */
  readonly revision: number;
  /** The last time that can be restored, in ISO 8601. */
  readonly until: string;
}

/**
 * Reads and checks all changes after a backup. Returns undefined if there are no segments.
 * @param listed the backup's chain, if the caller has already listed the store
 * @param onSegment gets each segment that has been read
 * @throws BackupDamage, which names the segment; BackupKeyError, StoreError
 */
export async function verifyChanges(
  store: BackupStore,
  manifest: Manifest,
  keys: DecryptionKeys | undefined,
  listed?: Chain,
  onSegment?: (segment: Segment, content: SegmentContent) => Promise<void>,
): Promise<StoredChanges | undefined> {
  const chain = listed ?? chainOf(manifest, await listSegments(store));
  const { segments, end, cutOff } = chain;
  const reader = new SegmentReader(store, manifest, keys);
  async function* readAll(some: readonly Segment[]): ReturnType<SegmentReader['readAll']> {
    for await (const [segment, content] of reader.readAll(some)) {
      yield [segment, content];
      await onSegment?.(segment, content);
    }
  }
  for await (const _records of readHistory({ readAll }, manifest, segments));
  if (cutOff !== undefined) {
    const missing = `${end.revision + 1} to ${cutOff.firstRevision - 1}`;
    throw new BackupDamage(`the segments with the revisions ${missing} are missing`);
  }
  if (reader.replacedDamage !== undefined) {
    const { segment, cause } = reader.replacedDamage;
    const reason = `${errorMessage(cause)}; other files still have its changes`;
    throw new SegmentDamage(segment, new BackupDamage(reason));
  }
  return changesOf(chain);
}

/** Returns undefined if no changes are stored after the backup. */
export function changesOf({ segments, end, untilMillis }: Chain): StoredChanges | undefined {
  return segments.length === 0
    ? undefined
    : { revision: end.revision, until: isoText(untilMillis) };
}

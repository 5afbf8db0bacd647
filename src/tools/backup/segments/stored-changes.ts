import { BackupDamage } from '../damage.js';
import type { DecryptionKeys } from '../encryption-keys.js';
import type { Manifest } from '../manifest.js';
import type { BackupStore } from '../store.js';
import { type Chain, chainOf } from './chain.js';
import { readHistory } from './history.js';
import { isEmptySegment } from './segment.js';
import { listSegments, SegmentReader } from './segment-store.js';

/** The end of the changes that are stored after a full backup. */
export interface StoredChanges {
  /** The last revision that can be restored. */
  readonly revision: number;
  /** The last time that can be restored, in ISO 8601. */
  readonly until: string;
}

/**
 * Returns the end of the stored changes after each backup, keyed by backup name.
 * Backups without segments are left out.
 * @throws StoreError
 */
export async function storedChanges(
  store: BackupStore,
  manifests: readonly Manifest[],
): Promise<ReadonlyMap<string, StoredChanges>> {
  const segments = await listSegments(store);
  const found = new Map<string, StoredChanges>();
  for (const manifest of manifests) {
    const chain = chainOf(manifest, segments);
    if (chain.segments.length > 0) found.set(manifest.name, endOf(chain));
  }
  return found;
}

/**
 * Reads and checks all changes after a backup. Returns undefined if there are no segments.
 * @throws BackupDamage, which names the segment; BackupKeyError, StoreError
 */
export async function verifyChanges(
  store: BackupStore,
  manifest: Manifest,
  keys: DecryptionKeys | undefined,
): Promise<StoredChanges | undefined> {
  const chain = chainOf(manifest, await listSegments(store));
  const { segments, end, cutOff } = chain;
  const reader = new SegmentReader(store, manifest, keys);
  // Skip empty segments, because `backup follow` may replace them at any time.
  const filled = segments.filter((segment) => !isEmptySegment(segment));
  for await (const _part of readHistory(reader, manifest, filled));
  if (cutOff !== undefined) {
    const missing = `${end.revision + 1} to ${cutOff.firstRevision - 1}`;
    throw new BackupDamage(`the segments with the revisions ${missing} are missing`);
  }
  return segments.length === 0 ? undefined : endOf(chain);
}

function endOf({ end, untilMillis }: Chain): StoredChanges {
  return { revision: end.revision, until: new Date(untilMillis).toISOString() };
}

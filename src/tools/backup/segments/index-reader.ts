import { BackupDamage } from '../../archives/damage.js';
import { BackupKeyError } from '../../encryption/encryption-keys.js';
import { isFileRefusal } from '../../stores/store.js';
import { isZlibError } from '../unpacking/unpack.js';
import type { Segment } from './segment.js';
import type { SegmentContent } from './segment-content.js';
import { extractFile, indexFile, SegmentIndex } from './segment-index.js';
import type { SegmentReader } from './segment-store.js';

/*
 * Fetches and checks the index and the extract of a segment (see `segment-index.ts`). Both only
 * save time: the segment itself has everything that they have. So if a read here fails with an
 * error that `isIndexLoss` accepts, the caller reads the segment instead.
 */

/** @throws what {@link isIndexLoss} accepts; StoreError */
export async function readIndex(reader: SegmentReader, segment: Segment): Promise<SegmentIndex> {
  return new SegmentIndex(await reader.readCompanion(segment, indexFile(segment)), segment);
}

/** @throws what {@link isIndexLoss} accepts; StoreError */
export async function readExtract(
  reader: SegmentReader,
  segment: Segment,
  index: SegmentIndex,
): Promise<SegmentContent> {
  return index.decodeExtract(await reader.readCompanion(segment, extractFile(segment)));
}

/** Whether an error concerns only an index or an extract, so that its segment may be readable. */
export function isIndexLoss(error: unknown): error is Error {
  const isUnreadable = error instanceof BackupKeyError || isFileRefusal(error);
  return isUnreadable || error instanceof BackupDamage || isZlibError(error);
}

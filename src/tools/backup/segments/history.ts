import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { BackupDamage } from '../damage.js';
import type { Manifest } from '../manifest.js';
import type { Segment } from './segment.js';
import { hashRow, type SegmentRecord } from './segment-content.js';
import { type SegmentReader, segmentDamage } from './segment-store.js';

/** The records of one segment that the earlier segments do not have. */
export interface HistoryPart {
  readonly segment: Segment;
  /** The rows are in revision order. None of them is in an earlier part. */
  readonly records: readonly SegmentRecord[];
}

/**
 * Reads the changes since a full backup, one segment at a time. Checks that each segment continues
 * the one before.
 * @param segments see Chain
 * @throws BackupDamage, which names the segment; BackupKeyError, StoreError
 */
export async function* readHistory(
  reader: SegmentReader,
  manifest: Manifest,
  segments: readonly Segment[],
): AsyncGenerator<HistoryPart> {
  let { revision } = manifest;
  let hash: number | undefined;
  for (const segment of segments) {
    const { header, records } = await reader.read(segment);
    /** Hash of the last revision read so far, as this segment records it. */
    let known = segment.firstRevision > revision ? header.previousHash : undefined;
    const added: SegmentRecord[] = [];
    let last = revision;
    for (const record of records()) {
      if (record.kind !== 'key') {
        added.push(record);
        continue;
      }
      const main = mainRevisionOf(record.row[0]);
      if (main < revision) continue;
      if (main === revision) {
        known = hashRow(record.row, known);
        continue;
      }
      if (last === revision) requireSame(segment, known, hash);
      hash = hashRow(record.row, main === last ? hash : undefined);
      last = main;
      added.push(record);
    }
    revision = last;
    yield { segment, records: added };
  }
}

/** @throws BackupDamage if both hashes are known and differ */
function requireSame(segment: Segment, known: number | undefined, hash: number | undefined): void {
  if (known === undefined || hash === undefined || known === hash) return;
  const reason = 'it does not continue the changes before it';
  throw segmentDamage(segment, new BackupDamage(reason));
}

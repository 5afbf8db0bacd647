import type { Manifest } from '../manifest.js';
import { Continuation } from './continuation.js';
import type { Segment } from './segment.js';
import type { SegmentRecord } from './segment-content.js';
import type { SegmentReader } from './segment-store.js';

/**
 * Reads the changes that are stored after a full backup, from its `revision` up to the revision
 * `last`. Yields the records of one segment at a time, with each row once and in order. Checks that
 * each segment continues the one before.
 * @param segments the segments of the backup's chain, sorted by revision. Only those with wanted
 *   changes are read
 * @throws BackupDamage, which names the segment; BackupKeyError, StoreError
 */
export async function* readHistory(
  reader: Pick<SegmentReader, 'readAll'>,
  { revision }: Pick<Manifest, 'revision'>,
  segments: readonly Segment[],
  last = Number.POSITIVE_INFINITY,
): AsyncGenerator<readonly SegmentRecord[]> {
  const continuation = new Continuation(revision, last);
  const wanted = segments.filter(
    (each) => each.end.revision > revision && each.firstRevision <= last,
  );
  for await (const [segment, content] of reader.readAll(wanted)) {
    yield continuation.take(segment, content);
  }
}

import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { BackupDamage } from '../../archives/damage.js';
import type { Segment } from './segment.js';
import { hashRow, type SegmentContent, type SegmentRecord } from './segment-content.js';

/** A segment is damaged or does not continue the previous segment. */
export class SegmentDamage extends BackupDamage {
  readonly segment: Segment;

  constructor(segment: Segment, cause: Error) {
    super(`the segment ${segment.file} is damaged: ${cause.message}`, { cause });
    this.segment = segment;
  }
}

/**
 * Joins segments into one sequence of changes. They may overlap, because several processes may
 * write them, and merged ones cover small ones: after 101-150, only 151-160 is taken from 140-160.
 * Both segments record a hash of revision 150. If the two differ, the segments are of different
 * histories.
 */
export class Continuation {
  /** The hash of the revision before the first wanted one, as the first segment records it. */
  startHash: number | undefined;
  readonly #last: number;
  #revision: number;
  #hash: number | undefined;

  /** The wanted revisions are those from `after + 1` to `last`. */
  constructor(after: number, last: number) {
    this.#revision = after;
    this.#last = last;
  }

  /**
   * Returns the records that the earlier segments did not have.
   * @throws SegmentDamage
   */
  take(segment: Segment, { header, records }: SegmentContent): SegmentRecord[] {
    const start = this.#revision;
    /** Hash of the revision `start`, as this segment records it. */
    let known = segment.firstRevision > start ? header.previousHash : undefined;
    const added: SegmentRecord[] = [];
    /**
     * The number of records in `added` up to the last change. Besides changes, a segment has
     * records of times and leases, each before the change that it describes. Any such records after
     * the last wanted change are therefore dropped at the end.
     */
    let used = 0;
    for (const record of records()) {
      if (record.kind !== 'key') {
        added.push(record);
        continue;
      }
      const main = mainRevisionOf(record.row[0]);
      if (main > this.#last) break;
      if (main === start) known = hashRow(record.row, known);
      if (main <= start) continue;
      if (this.#revision === start) this.#requireSame(segment, known);
      // Only the last revision of a segment is hashed, because only that hash is compared with the
      // next segment.
      if (main === segment.end.revision) {
        this.#hash = hashRow(record.row, main === this.#revision ? this.#hash : undefined);
      }
      this.#revision = main;
      used = added.push(record);
    }
    added.length = used;
    return added;
  }

  #requireSame(segment: Segment, known: number | undefined): void {
    if (this.#hash === undefined) this.startHash = known;
    else if (known !== undefined && known !== this.#hash) {
      const reason = 'it does not continue the changes before it';
      throw new SegmentDamage(segment, new BackupDamage(reason));
    }
  }
}

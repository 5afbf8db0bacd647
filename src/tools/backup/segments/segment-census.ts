import type { KeyText } from '../../../base/bytes.js';
import { keyOf, PlainKeyValue } from '../../../protocol/proto/hot/key-value.js';
import { isTombstoneKey } from '../../../storage/mvcc/revision-key.js';
import { SegmentBuffer, segmentRecords, type TimeRecord, visitKeyRows } from './segment-content.js';
import type { IndexEntry } from './segment-index.js';

/** What a segment has of one key. */
export interface KeyCount {
  readonly key: KeyText;
  changes: number;
  deletions: number;
  /** The size of its rows. */
  bytes: number;
}

/**
 * Counts the changes of each key in a segment, and copies those of chosen keys. `index-writer.ts`
 * makes the segment's index and extract from the result, and `index-check.ts` compares stored ones
 * with it.
 */
export class SegmentCensus {
  /** Sorted by key. */
  readonly keys: readonly KeyCount[];
  readonly #parts: readonly Buffer[];
  /** The key of each row, in order. */
  readonly #rows: KeyCount[] = [];

  /** @param parts the encoded records of the segment */
  constructor(parts: readonly Buffer[]) {
    const counts = new Map<KeyText, KeyCount>();
    const plain = new PlainKeyValue();
    const see = (bytes: Buffer, keyAt: number, valueAt: number, end: number): void => {
      const key = plain.read(bytes, valueAt, end)
        ? bytes.toString('latin1', plain.keyStart, plain.keyEnd)
        : keyOf(bytes.subarray(valueAt, end)).toString('latin1');
      let count = counts.get(key);
      if (count === undefined) {
        count = { key, changes: 0, deletions: 0, bytes: 0 };
        counts.set(key, count);
      }
      count.changes++;
      count.deletions += Number(isTombstoneKey(bytes, keyAt, valueAt));
      count.bytes += end - keyAt;
      this.#rows.push(count);
    };
    for (const body of parts) visitKeyRows({ body, records: () => segmentRecords(body) }, see);
    this.keys = [...counts.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
    this.#parts = parts;
  }

  /** Returns the entries of an index whose extract has the keys `extracted`. */
  entries(extracted: ReadonlySet<KeyText>): IndexEntry[] {
    return this.keys.map(({ key, changes, deletions }) => ({
      key,
      changes,
      deletions,
      isExtracted: extracted.has(key),
    }));
  }

  /**
   * Returns the records of an extract: all changes of some keys, and the time records that date
   * them.
   */
  extract(keys: ReadonlySet<KeyText>): readonly Buffer[] {
    const buffer = new SegmentBuffer();
    let unwritten: TimeRecord | undefined;
    let row = 0;
    for (const part of this.#parts) {
      for (const record of segmentRecords(part)) {
        if (record.kind === 'time') unwritten = record;
        if (record.kind !== 'key' || !keys.has((this.#rows[row++] as KeyCount).key)) continue;
        if (unwritten !== undefined) buffer.addTime(unwritten);
        unwritten = undefined;
        buffer.addRow('key', record.row);
      }
    }
    return buffer.parts;
  }
}

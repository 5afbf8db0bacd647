import { type KeyText, keyText } from '../../base/bytes.js';
import { BUCKETS, type Bucket, type RowBatch } from './backend.js';
import { LastLeaf } from './last-leaf.js';
import type { LmdbRowPages } from './lmdb-row-pages.js';
import type { LmdbTables, LmdbValue, LmdbView } from './lmdb-view.js';
import { APPEND, feedRow, leaveToBatch } from './lmdb-writes.js';
import { CHECKSUM_BYTES, type Digest, type Digests, keyChecksum } from './row-checksum.js';
import { SizeMeter } from './size-meter.js';
import type { BufferedValue, WriteBuffer } from './write-buffer.js';

/** The digest of the rows of a bucket whose keys are below `below`. */
export interface PartDigest {
  readonly bucket: Bucket;
  readonly digest: Digest;
  below: KeyText;
}

/**
 * Passes rows to LMDB's current transaction. Adds their checksums, and keeps the digests and the
 * quota's meter up to date.
 */
export class LmdbFeeder {
  /** Undefined in format 1. */
  readonly digests: Digests | undefined;
  /** Another digest that is kept up to date: that of the rows which the scrub has read. */
  part: PartDigest | undefined;
  meter: SizeMeter;
  /** An upper bound for the committed keys of the bucket `key`. */
  lastKey: KeyText = '';
  /** The key that was last added to the end of the bucket `key`; empty if it was deleted. */
  newestKey: KeyText = '';
  readonly #tables: LmdbTables;
  /** The last leaf of the bucket `key`. If it is wrong, pages are only filled less well. */
  #lastLeaf = new LastLeaf(0);
  #isLastLeafKnown = false;

  constructor(tables: LmdbTables, digests: Digests | undefined) {
    this.#tables = tables;
    this.digests = digests;
    this.meter = new SizeMeter(digests === undefined ? 0 : CHECKSUM_BYTES);
  }

  /** Call it before each batch. */
  findEnd(readPages: () => LmdbRowPages): void {
    if (this.#isLastLeafKnown) return;
    const { lastKey, room } = readPages().keyTableEnd();
    this.noteKey(lastKey);
    this.#lastLeaf = new LastLeaf(room);
    this.#isLastLeafKnown = true;
  }

  noteKey(key: KeyText): void {
    if (key > this.lastKey) this.lastKey = key;
  }

  /**
   * Takes the rows that a batch replaces or deletes out of the digests. This reads and may throw,
   * so it must precede the transaction.
   */
  forgetReplaced(batch: WriteBuffer, committed: LmdbView): void {
    if (this.digests === undefined) return;
    for (const bucket of BUCKETS) {
      for (const row = batch.tables[bucket].cursor(''); row.key !== undefined; row.advance()) {
        if (bucket === 'key' && row.key > this.lastKey) break;
        const checksum = committed.checksumOf(bucket, row.key);
        if (checksum === undefined) continue;
        this.digests[bucket].remove(checksum);
        this.#partWith(bucket, row.key)?.remove(checksum);
      }
    }
  }

  /**
   * @param writtenFrom in the bucket `key`, the batch's rows at or after this key are skipped,
   *   because they are already written
   */
  feed(batch: WriteBuffer, writtenFrom?: KeyText): void {
    for (const bucket of BUCKETS) {
      const end = bucket === 'key' ? writtenFrom : undefined;
      for (const row = batch.tables[bucket].cursor(''); row.key !== undefined; row.advance()) {
        if (end !== undefined && row.key >= end) break;
        const { key, value = null } = row;
        if (bucket === 'key') this.feedRevision(batch, key, value);
        else feedRow(this.#tables[bucket], key, this.#stored(batch, bucket, key, value));
      }
    }
  }

  feedRevision(batch: WriteBuffer, key: KeyText, value: BufferedValue): void {
    const stored = this.#stored(batch, 'key', key, value);
    if (stored !== null) this.meter.add(stored.length - this.meter.checksumBytes);
    else if (key === this.newestKey) this.newestKey = '';
    if (stored === null || key <= this.lastKey) {
      this.#isLastLeafKnown = false;
      feedRow(this.#tables.key, key, stored);
      return;
    }
    this.newestKey = key;
    this.#putLast(key, stored);
  }

  /**
   * Adds rows that sort after all others of their bucket, to a file of format 2.
   *
   * @param values holds copies of the values until the commit
   */
  append({ bucket, rows }: RowBatch, values: WriteBuffer): void {
    const digest = this.digests?.[bucket];
    for (const [key, value] of rows) {
      const stored = values.withChecksum(values.keep(value), keyChecksum(bucket, key));
      digest?.add(stored.checksum);
      if (bucket === 'key') this.#putLast(key, stored);
      else leaveToBatch(this.#tables[bucket].put(key, stored, APPEND));
    }
    const last = rows.at(-1);
    if (bucket === 'key' && last !== undefined) this.noteKey(keyText(last[0]));
  }

  #putLast(key: KeyText | Uint8Array, stored: LmdbValue): void {
    const table = this.#tables.key;
    // APPEND is slower, and matters only for the first row of a page.
    const beginsPage = this.#lastLeaf.isFullFor(key.length, stored.length);
    this.#lastLeaf.add(key.length, stored.length);
    leaveToBatch(beginsPage ? table.put(key, stored, APPEND) : table.put(key, stored));
  }

  /** Returns the bytes to store for a value, and counts them. */
  #stored(
    batch: WriteBuffer,
    bucket: Bucket,
    key: KeyText,
    value: BufferedValue,
  ): LmdbValue | null {
    if (this.digests === undefined || value === null) return batch.view(value);
    const stored = batch.withChecksum(value, keyChecksum(bucket, key));
    const { checksum } = stored;
    this.digests[bucket].add(checksum);
    this.#partWith(bucket, key)?.add(checksum);
    return stored;
  }

  #partWith(bucket: Bucket, key: KeyText): Digest | undefined {
    const { part } = this;
    return part?.bucket === bucket && key < part.below ? part.digest : undefined;
  }
}

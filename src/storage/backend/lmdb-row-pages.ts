import { type KeyText, keyText } from '../../base/bytes.js';
import type { Bucket, Row, RowVisitor } from './backend.js';
import { hasSoundRows } from './leaf-checksums.js';
import type { LeafCursor } from './lmdb-leaf.js';
import { type LmdbFileError, lmdbError, unusedBytesOf } from './lmdb-page.js';
import type { LmdbTrees } from './lmdb-trees.js';
import { CHECKSUM_BYTES, checksumAt, Digest, endsWithChecksum, seedOf } from './row-checksum.js';
import { wrongChecksum, wrongDigest } from './row-damage.js';

/** A step of a visit ends after this many bytes of large values. A leaf can refer to 80 of them. */
const STEP_BYTES = 256 * 1024;

/** The end of the bucket `key`. */
export interface KeyTableEnd {
  /** Empty if there are no rows. */
  readonly lastKey: KeyText;
  /** The unused bytes in the last leaf page. */
  readonly room: number;
}

/**
 * Reads the rows of one commit from its pages, and verifies each row before it passes it on. LMDB's
 * cursors would skip rows or crash the process if a page is damaged, and they are several times
 * slower. The methods throw LmdbFileError.
 */
export class LmdbRowPages {
  /** Length of the checksum at the end of each stored value: 0 in format 1. */
  readonly checksumBytes: number;
  readonly #trees: LmdbTrees;
  readonly #newestKey: KeyText;

  /** @param newestKey a key that the bucket `key` is known to contain; empty if none is known */
  constructor(trees: LmdbTrees, newestKey: KeyText) {
    this.#trees = trees;
    this.#newestKey = newestKey;
    this.checksumBytes = trees.tables.digests === undefined ? 0 : CHECKSUM_BYTES;
  }

  /**
   * Iterates over the rows with `start` <= key < `end`. The rows are views of copied pages. The two
   * rows next to the range are verified too, because a damaged key may have moved them out of it.
   */
  *rows(bucket: Bucket, start: Uint8Array, end?: Uint8Array): Generator<Row, void> {
    const { checksumBytes } = this;
    const seen = new Digest();
    let isWhole = true;
    let lastKey: KeyText = '';
    for (const leaf of this.#trees.leaves(this.#trees.table(bucket), start)) {
      const first = leaf.rowsBelow(start);
      if (first > 0) {
        isWhole = false;
        leaf.moveTo(first - 1);
        this.#verified(bucket, leaf, true);
      }
      // Copy the page, because this reader and other readers of the same commit reuse its memory.
      if (first < leaf.rows) leaf.detach();
      for (let row = first; row < leaf.rows; row++) {
        leaf.moveTo(row);
        const large = this.#verified(bucket, leaf, true);
        if (end !== undefined && leaf.compareKey(end) >= 0) return;
        const source = large ?? leaf.page.bytes;
        const keyAt = large === undefined ? leaf.keyAt : 0;
        const valueAt = keyAt + leaf.valueAt - leaf.keyAt;
        const valueEnd = (large?.length ?? leaf.end) - checksumBytes;
        seen.add(checksumAt(source, valueEnd));
        yield large === undefined
          ? [leaf.slice(keyAt, valueAt), leaf.slice(valueAt, valueEnd)]
          : [large.subarray(keyAt, valueAt), large.subarray(valueAt, valueEnd)];
      }
      if (leaf.isLast) lastKey = keyText(leaf.key());
    }
    if (isWhole) this.requireAll(bucket, seen);
    // If the disk lost the last write of the last leaf, only this shows it without a whole scan.
    if (bucket === 'key' && lastKey < this.#newestKey) throw this.#incomplete(bucket);
  }

  /**
   * Calls `visit` for the rows of a bucket in key order, one leaf page per step, or a part of it if
   * its values are large.
   *
   * @param lengthsOnly if true, values are not read, nothing about the rows is verified, and `end`
   *   is where the value would end
   */
  *visit(bucket: Bucket, visit: RowVisitor, lengthsOnly: boolean): Generator<void, void> {
    const seen = new Digest();
    for (const leaf of this.#trees.leaves(this.#trees.table(bucket), undefined, !lengthsOnly)) {
      for (let row = 0; row < leaf.rows;) {
        row = lengthsOnly
          ? this.#showLengths(leaf, visit)
          : this.#show(bucket, leaf, row, visit, seen);
        yield;
      }
    }
    if (!lengthsOnly) this.requireAll(bucket, seen);
  }

  /**
   * Verifies the rows from `start` on without copying them, until `spend` returns true. Returns the
   * key at which to continue, or undefined at the end of the bucket.
   *
   * @param seen gets the checksums of these rows
   */
  verifySome(
    bucket: Bucket,
    start: Uint8Array,
    seen: Digest,
    spend: (rowBytes: number) => boolean,
  ): KeyText | undefined {
    let isSpent = false;
    const visit: RowVisitor = (_source, keyAt, _valueAt, end) => {
      isSpent = spend(end - keyAt);
    };
    let hasBegun = false;
    for (const leaf of this.#trees.leaves(this.#trees.table(bucket), start)) {
      for (let row = hasBegun ? 0 : leaf.rowsBelow(start); row < leaf.rows;) {
        hasBegun = true;
        row = this.#show(bucket, leaf, row, visit, seen);
        if (isSpent) return `${keyText(leaf.key())}\0`;
      }
    }
    return undefined;
  }

  /** Returns a copy of the leaf that would contain `key`; undefined if the bucket is empty. */
  leafOf(bucket: Bucket, key: Uint8Array): LeafCursor | undefined {
    return this.#trees.leafOf(this.#trees.table(bucket), key);
  }

  /** Returns the value at the cursor of a leaf from {@link leafOf}. The leaf must hold the value. */
  valueAt(bucket: Bucket, leaf: LeafCursor): Buffer {
    this.#verified(bucket, leaf, true);
    return leaf.slice(leaf.valueAt, leaf.end - this.checksumBytes);
  }

  /** Checks that `seen` is the digest of all rows of a bucket. */
  requireAll(bucket: Bucket, seen: Digest): void {
    const stored = this.#trees.tables.digests?.[bucket];
    if (!(stored?.equals(seen) ?? seen.rows === this.#trees.table(bucket).entries)) {
      throw this.#incomplete(bucket);
    }
  }

  keyTableEnd(): KeyTableEnd {
    const leaf = this.#trees.lastLeaf(this.#trees.table('key'));
    if (leaf === undefined) return { lastKey: '', room: 0 };
    leaf.moveTo(leaf.rows - 1);
    return { lastKey: keyText(leaf.key()), room: unusedBytesOf(leaf.page.bytes) };
  }

  /** Visits the rows of one step. Returns the next row. */
  #show(bucket: Bucket, leaf: LeafCursor, from: number, visit: RowVisitor, seen: Digest): number {
    const { checksumBytes } = this;
    const { bytes } = leaf.page;
    let row = from;
    for (let largeBytes = 0; row < leaf.rows && largeBytes < STEP_BYTES; row++) {
      leaf.moveTo(row);
      const large = this.#verified(bucket, leaf, false);
      largeBytes += large?.length ?? 0;
      const end = (large?.length ?? leaf.end) - checksumBytes;
      seen.add(checksumAt(large ?? bytes, end));
      if (large === undefined) visit(bytes, leaf.keyAt, leaf.valueAt, end);
      else visit(large, 0, leaf.valueAt - leaf.keyAt, end);
    }
    return row;
  }

  #showLengths(leaf: LeafCursor, visit: RowVisitor): number {
    for (let row = 0; row < leaf.rows; row++) {
      leaf.moveTo(row);
      const { keyAt, valueAt, large } = leaf;
      const end = large === undefined ? leaf.end : valueAt + large.bytes;
      visit(leaf.page.bytes, keyAt, valueAt, Math.max(valueAt, end - this.checksumBytes));
    }
    return leaf.rows;
  }

  /** Verifies the cursor's row. If its value has pages of its own, returns key and stored value. */
  #verified(bucket: Bucket, leaf: LeafCursor, isKept: boolean): Buffer | undefined {
    const { keyAt, valueAt, end, page } = leaf;
    const large = leaf.large && this.#trees.largeRow(leaf, leaf.large, isKept);
    if (this.checksumBytes === 0) return large;
    // Only in a damaged leaf are the rows verified one by one, to find the damaged one.
    if (large === undefined) leaf.isSound ??= hasSoundRows(bucket, leaf);
    if (large === undefined && leaf.isSound === true) return undefined;
    const seed = seedOf(bucket, valueAt - keyAt);
    const isSound =
      large === undefined
        ? endsWithChecksum(page.bytes, keyAt, end, seed)
        : endsWithChecksum(large, 0, large.length, seed);
    if (isSound) return large;
    const value = large?.subarray(valueAt - keyAt) ?? page.bytes.subarray(valueAt, end);
    throw lmdbError(page, keyAt, wrongChecksum(bucket, leaf.key(), value));
  }

  #incomplete(bucket: Bucket): LmdbFileError {
    const root = { file: this.#trees.path, number: this.#trees.table(bucket).root ?? 0 };
    return lmdbError(root, 0, wrongDigest(bucket));
  }
}

import type { KeyText } from '../../base/bytes.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { VisibleRevision } from './key-history.js';
import type { IndexEntry, RowFetcher, SelectedKeys } from './key-index.js';
import { exclusiveEnd, ONE_KEY, type RangeEnd } from './key-range.js';
import type { MvccMetrics } from './metrics.js';
import { REVISION_KEY_BYTES, writeRevisionKey } from './revision-key.js';
import { MISSED_BEFORE, type RowCache } from './row-cache.js';
import { RowScan, type RowSink } from './row-scan.js';
import type { MvccState } from './state.js';

/** The buffer in which {@link MvccReader.fetch} builds the key of a row. */
const rowKey = Buffer.alloc(REVISION_KEY_BYTES);

/**
 * Reads from the store. Returned buffers stay valid. A read that takes several turns of the event
 * loop needs a {@link PinnedReader} from {@link MvccStore.pin}, which delays compactions until it
 * is closed.
 */
export class MvccReader implements RowFetcher {
  protected readonly state: MvccState;
  protected readonly metrics: MvccMetrics;

  constructor(state: MvccState, metrics: MvccMetrics) {
    this.state = state;
    this.metrics = metrics;
  }

  /**
   * Counts a read request in the metrics. `ranges` is the number of keys or ranges that it read,
   * including the reads for its comparisons.
   */
  countRead(ranges: number): void {
    this.metrics.ranges.inc(ranges);
    if (ranges > 1) this.metrics.transactions.inc();
  }

  /** The current revision, as reported in response headers. */
  get revision(): number {
    return this.state.currentRevision;
  }

  /** The compacted revision, or -1 if the store was never compacted. */
  get compactRevision(): number {
    return this.state.compactRevision;
  }

  /**
   * Returns the revision at which a request reads. 0 and negative numbers mean the current
   * revision.
   *
   * @throws EtcdError FutureRev if it is above the current revision, Compacted if it is below the
   *   compacted one
   */
  resolveRevision(requested: number): number {
    if (requested > this.revision) throw etcdError('FutureRev');
    const revision = requested <= 0 ? this.revision : requested;
    if (revision < this.compactRevision) throw etcdError('Compacted');
    return revision;
  }

  /**
   * Returns the revision of a key that is visible at `atRevision`; undefined if the key does not
   * exist then. The next lookup of any kind overwrites the object.
   */
  lookUp(key: KeyText, atRevision: number): Readonly<VisibleRevision> | undefined {
    return this.state.index.get(key, atRevision);
  }

  /**
   * Returns the keys in a range that are visible at a revision, in byte order. Returns at most
   * `limit` keys; 0 means no limit.
   */
  select(key: KeyText, rangeEnd: RangeEnd, atRevision: number, limit: number): IndexEntry[] {
    if (rangeEnd !== ONE_KEY) {
      return this.state.index.range(key, exclusiveEnd(rangeEnd), atRevision, limit);
    }
    const found = this.lookUp(key, atRevision);
    if (found === undefined) return [];
    const { main, sub, created, version } = found;
    return [{ key, main, sub, created, version }];
  }

  /**
   * Like {@link select}, but examines at most `maxVisited` keys. To continue, call it again with
   * `next` as the key, in the same or a later turn of the event loop.
   */
  selectChunk(
    key: KeyText,
    rangeEnd: RangeEnd,
    atRevision: number,
    limit: number,
    maxVisited: number,
  ): SelectedKeys {
    return rangeEnd === ONE_KEY
      ? { entries: this.select(key, rangeEnd, atRevision, limit), next: undefined }
      : this.state.index.rangeChunk(key, exclusiveEnd(rangeEnd), atRevision, limit, maxVisited);
  }

  /**
   * Like {@link count}, but returns undefined if it would have to examine more than `maxVisited`
   * keys.
   */
  countWithin(
    key: KeyText,
    rangeEnd: RangeEnd,
    atRevision: number,
    maxVisited: number,
  ): number | undefined {
    return rangeEnd === ONE_KEY
      ? this.count(key, rangeEnd, atRevision)
      : this.state.index.countWithin(key, exclusiveEnd(rangeEnd), atRevision, maxVisited);
  }

  /** Returns how many keys of a range are visible at a revision. Fast at recent revisions. */
  count(key: KeyText, rangeEnd: RangeEnd, atRevision: number): number {
    if (rangeEnd === ONE_KEY) return this.lookUp(key, atRevision) === undefined ? 0 : 1;
    return this.state.index.count(key, exclusiveEnd(rangeEnd), atRevision);
  }

  /** The cached rows, to which {@link newestRow} refers. */
  get rows(): RowCache {
    return this.state.index.rows;
  }

  /**
   * Returns the row of the key `bytes[start, end)` at the current revision: its position in
   * {@link rows}, or the encoded KeyValue if the row is not cached. Returns undefined if there is no
   * such key, or if a write transaction is changing it.
   */
  newestRow(bytes: Buffer, start: number, end: number): number | Buffer | undefined {
    const { index } = this.state;
    const known = index.rows.find(bytes, start, end);
    if (known > 0) return known;
    const key = bytes.toString('latin1', start, end);
    // Most keys of a large store are read only once, so cache a row at the second read.
    const row = index.newestRow(key, this.revision, known === MISSED_BEFORE, this);
    if (typeof row === 'number') index.rows.remember(bytes, start, end, row);
    else if (row !== undefined && known === 0) index.rows.rememberMiss(bytes, start, end);
    return row;
  }

  /** Returns an object that reads the rows of a range in key order and passes them to `sink`. */
  scan(key: KeyText, rangeEnd: RangeEnd, atRevision: number, sink: RowSink): RowScan {
    return new RowScan(this.state, key, rangeEnd, atRevision, this, sink);
  }

  /**
   * Returns the encoded KeyValue of a revision that a lookup found.
   *
   * @throws Error if the row is missing, which means that the index and the backend disagree
   */
  fetch(entry: Readonly<Pick<IndexEntry, 'main' | 'sub'>>): Buffer {
    const { main, sub } = entry;
    writeRevisionKey(rowKey, main, sub);
    const keyValue = this.state.backend.get('key', rowKey);
    if (keyValue === undefined) {
      throw new Error(`the row of revision ${main}/${sub} is missing from the backend`);
    }
    return keyValue;
  }
}

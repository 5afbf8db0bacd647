import { keyText } from '../../../base/bytes.js';
import type { RangeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { encodeRangeResponse, encodeRangeRow } from '../../../protocol/proto/hot/range.js';
import {
  RangeBuilder,
  REFERENCE_BYTES,
  type SplitMessage,
} from '../../../protocol/proto/hot/range-builder.js';
import { limitOf } from '../../../protocol/proto/requests/range-rules.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';
import type { RangeBounds } from './range.js';

/*
 * Most range requests ask for complete rows in key order. For such requests, the rows are copied
 * from the store's cache into the response without being decoded.
 */

/** An encoded RangeResponse. */
export interface EncodedRange {
  readonly response: Buffer | SplitMessage;
  /** Number of keys in the response. */
  readonly rows: number;
  /** Number of rows that had to be read from the backend. */
  readonly fetched: number;
}

/**
 * Executes a range for which `isPlainRange` is true. Returns undefined if the range exceeds
 * the bounds.
 * @param encodeHeader returns the response header for the store's revision
 * @throws EtcdError FutureRev, Compacted
 */
export function encodePlainRange(
  reader: MvccReader,
  request: RangeRequest,
  bounds: RangeBounds,
  encodeHeader: (revision: number) => Uint8Array,
): EncodedRange | undefined {
  const atRevision = reader.resolveRevision(request.revision);
  const key = keyText(request.key);
  const rangeEnd = keyText(request.rangeEnd);
  const count = reader.countWithin(key, rangeEnd, atRevision, bounds.keys);
  const limit = limitOf(request);
  if (count === undefined || Math.min(count, limit) > bounds.keys) return undefined;
  const builder = new RangeBuilder();
  const scan = reader.scan(key, rangeEnd, atRevision, builder);
  const { keys, bytes } = bounds;
  scan.step({ visited: keys, fetched: keys, rows: limit, bytes });
  const isComplete = scan.next === undefined || scan.rows === limit;
  if (!isComplete || builder.bytes > bytes) return undefined;
  const header = encodeHeader(reader.revision);
  const more = count > scan.rows;
  const response = builder.finish(header, more, count);
  scan.gather();
  return { response, rows: scan.rows, fetched: scan.fetched };
}

/**
 * Encodes the response to a request for the newest revision of one key. Returns undefined if the
 * key does not exist, or if a write transaction is changing it.
 * @param bytes contains the key from `start` to `end`
 * @param header the response header for the store's revision
 */
export function encodeNewestRow(
  reader: MvccReader,
  bytes: Buffer,
  start: number,
  end: number,
  header: Uint8Array,
): Buffer | SplitMessage | undefined {
  const row = reader.newestRow(bytes, start, end);
  if (row === undefined) return undefined;
  const { rows } = reader;
  if (typeof row === 'number') return encodeRangeRow(header, rows.view(row, rows.endOf(row)));
  if (row.length < REFERENCE_BYTES) return encodeRangeResponse(header, [row], false, 1);
  const builder = new RangeBuilder();
  builder.addKeyValue(row);
  return builder.finish(header, false, 1);
}

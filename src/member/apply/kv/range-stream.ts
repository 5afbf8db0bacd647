import { type KeyText, keyText } from '../../../base/bytes.js';
import type { RangeRequest } from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { withoutValue } from '../../../protocol/proto/hot/key-value.js';
import { limitOf, sortingOf } from '../../../protocol/proto/requests/range-rules.js';
import { bytesFieldsSize } from '../../../protocol/proto/wire/fields.js';
import type { IndexEntry } from '../../../storage/mvcc/key-index.js';
import type { RangeEnd } from '../../../storage/mvcc/key-range.js';
import type { MvccReader } from '../../../storage/mvcc/reader.js';
import type { MvccStore } from '../../../storage/mvcc/store.js';
import { arrange, type RangeResult } from './range.js';
import { countInSteps, type ReadPace } from './range-steps.js';

/** Number of keys in the first message. */
const FIRST_CHUNK_KEYS = 10;
/**
 * Maximum number of keys in a message, so that a message can be read in one turn of the event loop.
 * etcd has no such limit.
 */
const MAX_CHUNK_KEYS = 4096;
/**
 * Maximum number of keys examined for one message, including keys that do not exist at the
 * revision.
 */
const MAX_VISITED_KEYS = 3 * MAX_CHUNK_KEYS;

/** One message of a stream. A message without keys need not be sent unless it is the last one. */
export interface RangeChunk {
  readonly keyValues: readonly Buffer[];
  /**
   * Set only on the last message. As in etcd, the other messages have no header, `more` or `count`.
   */
  readonly summary: Omit<RangeResult, 'keyValues'> | undefined;
}

/** Values that are determined before the first message and then stay the same. */
export interface PinnedRange {
  /** The revision in the response header. */
  readonly revision: number;
  /** The revision at which the keys are read. */
  readonly atRevision: number;
  readonly count: number;
}

/**
 * Counts the keys of a range stream in small steps.
 * @param reader must stay at its revision while other requests are applied
 * @throws EtcdError FutureRev, Compacted; and the error with which `pace.pause` rejects
 */
export async function pinRangeInSteps(
  reader: MvccReader,
  request: RangeRequest,
  pace: ReadPace,
): Promise<PinnedRange> {
  const atRevision = reader.resolveRevision(request.revision);
  const count = await countInSteps(reader, request, atRevision, pace);
  return { revision: reader.revision, atRevision, count };
}

/**
 * Reads a range in chunks, all at the same revision. The request must have passed
 * checkRangeStreamRequest. Other requests may be applied between two chunks.
 *
 * A sort target without a sort order is allowed and sorts only within each chunk, as in etcd. The
 * keys are always divided into chunks in key order. (etcd continues after the last key of the
 * sorted chunk, so it may repeat or skip keys.)
 */
export class RangeStream {
  readonly #store: MvccStore;
  readonly #request: RangeRequest;
  readonly #rangeEnd: RangeEnd;
  readonly #maxRequestBytes: number;
  /** The first key that has not been sent yet. */
  #nextKey: KeyText;
  #chunkKeys = FIRST_CHUNK_KEYS;
  /** Maximum number of keys in the whole stream. */
  readonly #limit: number;
  #sent = 0;
  #pinned: PinnedRange | undefined;
  #isDone = false;

  /**
   * @param maxRequestBytes the option `--max-request-bytes`, from which the size of the chunks is
   *   derived
   * @param pinned the result of {@link pinRangeInSteps}. If it is absent, the first call of `next`
   *   counts the keys without a pause.
   */
  constructor(
    store: MvccStore,
    request: RangeRequest,
    maxRequestBytes: number,
    pinned?: PinnedRange,
  ) {
    this.#pinned = pinned;
    this.#store = store;
    this.#request = request;
    this.#rangeEnd = keyText(request.rangeEnd);
    this.#maxRequestBytes = maxRequestBytes;
    this.#nextKey = keyText(request.key);
    this.#limit = limitOf(request);
  }

  /**
   * Returns the next message, or undefined after the last one.
   * @throws EtcdError FutureRev, Compacted; also Compacted if the revision was compacted since the
   *   last message
   */
  next(): RangeChunk | undefined {
    if (this.#isDone) return undefined;
    this.#pinned ??= this.#pin();
    const { revision, count } = this.#pinned;
    if (this.#request.countOnly) {
      this.#isDone = true;
      return { keyValues: [], summary: { revision, more: false, count } };
    }
    const { keyValues, isLast } = this.#read(this.#pinned.atRevision);
    this.#isDone = isLast || this.#sent === this.#limit;
    const more = this.#sent < count;
    return { keyValues, summary: this.#isDone ? { revision, more, count } : undefined };
  }

  #pin(): PinnedRange {
    const { reader } = this.#store;
    const atRevision = reader.resolveRevision(this.#request.revision);
    const count = reader.count(this.#nextKey, this.#rangeEnd, atRevision);
    return { revision: reader.revision, atRevision, count };
  }

  #read(pinnedRevision: number): { keyValues: Buffer[]; isLast: boolean } {
    const { reader } = this.#store;
    const atRevision = reader.resolveRevision(pinnedRevision);
    const limit = Math.min(this.#chunkKeys, this.#limit - this.#sent);
    const { entries, next } = reader.selectChunk(
      this.#nextKey,
      this.#rangeEnd,
      atRevision,
      limit + 1,
      MAX_VISITED_KEYS,
    );
    const { keysOnly } = this.#request;
    const candidates = entries.slice(0, limit);
    const rows = this.#fetchSome(reader, candidates);
    const { length } = rows;
    const nextKey = entries[length]?.key ?? next;
    this.#nextKey = nextKey ?? this.#nextKey;
    this.#sent += length;
    this.#resize(bytesFieldsSize(rows));
    const keyValues =
      sortingOf(this.#request) !== 'key'
        ? arrange(reader, candidates.slice(0, length), this.#request, length)
        : keysOnly
          ? rows.map(withoutValue)
          : rows;
    return { keyValues, isLast: nextKey === undefined };
  }

  /**
   * Reads the KeyValues of the next chunk, and stops early if the chunk gets too large: the number
   * of keys was derived from the previous chunk, whose values may have been much smaller.
   */
  #fetchSome(reader: MvccReader, entries: readonly IndexEntry[]): Buffer[] {
    const rows: Buffer[] = [];
    let bytes = 0;
    for (const entry of entries) {
      const row = reader.fetch(entry);
      rows.push(row);
      bytes += row.length;
      if (rows.length >= FIRST_CHUNK_KEYS && bytes > 2 * this.#maxRequestBytes) break;
    }
    return rows;
  }

  /**
   * Adjusts the number of keys per chunk, so that the rows read for a chunk have between half and
   * twice `maxRequestBytes`.
   */
  #resize(chunkBytes: number): void {
    if (chunkBytes < this.#maxRequestBytes / 2) {
      this.#chunkKeys = Math.min(MAX_CHUNK_KEYS, this.#chunkKeys * 2);
    } else if (chunkBytes > this.#maxRequestBytes * 2) {
      this.#chunkKeys = Math.max(1, Math.floor(this.#chunkKeys / 2));
    }
  }
}

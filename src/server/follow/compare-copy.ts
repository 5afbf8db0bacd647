import { type KeyText, keyBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../base/key-range-set.js';
import type { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
import { encodeKeyValue, keyOf } from '../../protocol/proto/hot/key-value.js';
import type { PinnedReader } from '../../storage/mvcc/pinned-reader.js';
import { unavailable } from './follow-errors.js';
import type { FollowParts } from './follow-parts.js';

const PAGE_KEYS = 2000;
const PAGE_BYTES = 4 * 1024 * 1024;

export interface Comparison {
  readonly keys: number;
  /** The first key that differs, if any. */
  readonly differing: Buffer | undefined;
}

/**
 * Compares every key of the copy with the source's at the same revision: value, revisions, version
 * and lease. HashKV cannot do this, because it covers all keys and depends on compactions.
 */
export async function compareCopy(parts: FollowParts, signal: AbortSignal): Promise<Comparison> {
  const reader = parts.member.store.pin();
  try {
    let keys = 0;
    for (const { key, rangeEnd } of parts.keys.copied) {
      for (let start: KeyText | undefined = key; start !== undefined; ) {
        const { rows, next } = readPage(reader, { key: start, rangeEnd });
        // The page ends where ours does, because etcd visits all keys of a range to count them.
        const page = { key: keyBytes(start), rangeEnd: keyBytes(next ?? rangeEnd) };
        const request = { ...page, revision: reader.revision, limit: rows.length + 1 };
        const differing = firstDifference(rows, (await parts.source.range(request, signal)).kvs);
        if (differing !== undefined) return { keys, differing };
        keys += rows.length;
        start = next;
      }
    }
    return { keys, differing: undefined };
  } finally {
    reader.close();
  }
}

function readPage(
  reader: PinnedReader,
  { key, rangeEnd }: KeyRange,
): { readonly rows: Buffer[]; readonly next: KeyText | undefined } {
  if (!reader.isCurrent) throw unavailable('the copy was replaced while it was compared');
  const { entries, next } = reader.selectChunk(key, rangeEnd, reader.revision, 0, PAGE_KEYS);
  const rows: Buffer[] = [];
  let bytes = 0;
  for (const entry of entries) {
    if (bytes >= PAGE_BYTES) return { rows, next: entry.key };
    const row = reader.fetch(entry);
    rows.push(row);
    bytes += row.length;
  }
  return { rows, next };
}

function firstDifference(rows: readonly Buffer[], kvs: readonly KeyValue[]): Buffer | undefined {
  for (const [position, row] of rows.entries()) {
    const kv = kvs[position];
    if (kv === undefined) return keyOf(row);
    if (!row.equals(encodeKeyValue(kv)))
      return kv.key.compare(keyOf(row)) < 0 ? kv.key : keyOf(row);
  }
  return kvs[rows.length]?.key;
}

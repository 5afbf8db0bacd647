import { type KeyText, keyBytes } from '../../base/bytes.js';
import { joinKeys } from '../../base/key-join.js';
import type { KeyRange } from '../../base/key-range-set.js';
import { KeyValue } from '../../protocol/proto/gen/mvccpb/kv.js';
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
      for (let start: KeyText | undefined = key; start !== undefined;) {
        const { rows, next } = readPage(reader, { key: start, rangeEnd });
        // The page ends where ours does, because etcd visits all keys of a range to count them.
        const page = { key: keyBytes(start), rangeEnd: keyBytes(next ?? rangeEnd) };
        const request = { ...page, revision: reader.revision, limit: rows.length + 1 };
        const { kvs } = await parts.source.range(request, signal);
        const copies = rows.map((row) => KeyValue.decode(row));
        for await (const pair of joinKeys(copies, kvs, 'revisions')) {
          if (pair.kind !== 'equal') return { keys, differing: pair.key };
        }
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

import { keyText } from '../../base/bytes.js';
import { crc32c } from '../../base/crc32c.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { keyOf } from '../../protocol/proto/hot/key-value.js';
import { type BackendSnapshot, BUCKETS, type Row, type RowVisitor } from '../backend/backend.js';
import { isLocalRow } from '../import-record.js';
import { VisibleRevision } from './key-history.js';
import type { KeyIndex } from './key-index.js';
import { lookUp } from './key-record.js';
import { type KeyValueHash, KeyValueHasher } from './kv-hasher.js';
import { META } from './meta-rows.js';
import { encodeMainRevision, mainRevisionOf, subRevisionOf } from './revision-key.js';

/** Maximum number of rows hashed in one turn of the event loop. */
const CHUNK_ROWS = 1000;
/** A turn also ends after this many bytes. */
const CHUNK_BYTES = 1024 * 1024;
/** Number of index keys examined in one turn. */
const CHUNK_KEYS = 5000;

const LOWEST_KEY = Buffer.alloc(1);

/** Keys in the bucket `meta` whose values can differ even between members with the same state. */
const UNHASHED_META = new Set([META.appliedIndex.name, META.term.name, META.storageVersion.name]);

/** Whether the Hash RPC covers a row. */
export function isHashedRow(bucket: string, key: Buffer): boolean {
  return bucket !== 'meta' || !(isLocalRow(key) || UNHASHED_META.has(key.toString('latin1')));
}

/**
 * Computes the hash of the bucket `key` at `revision`, as etcd's HashKV and corruption check do
 * (etcd: server/storage/mvcc/hash.go). Yields to the event loop. The index must not be compacted
 * above `revision` until the hash is finished.
 */
export async function hashKeyValues(
  snapshot: BackendSnapshot,
  index: KeyIndex,
  compactRevision: number,
  revision: number,
  clock: Clock,
): Promise<KeyValueHash> {
  // The hash covers a row at or below the compacted revision only if the row is visible at
  // `revision`. Looking up each row in the index avoids building a set of the visible rows.
  const keep = (key: Buffer, value: Buffer): boolean => {
    const visible = index.get(keyText(keyOf(value)), revision);
    return (
      visible !== undefined &&
      visible.main === mainRevisionOf(key) &&
      visible.sub === subRevisionOf(key)
    );
  };
  const anyKept = await isAnyVisible(index, revision, clock);
  const hasher = new KeyValueHasher(compactRevision, revision, anyKept ? keep : undefined);
  const end = encodeMainRevision(revision + 1);
  const turn = new Turn();
  let isPastEnd = false;
  const visit: RowVisitor = (source, keyAt, valueAt, valueEnd) => {
    isPastEnd = mainRevisionOf(source, keyAt) > revision;
    hasher.addPlaced(source, keyAt, valueAt, valueEnd);
    turn.count(valueEnd - keyAt);
  };
  const pages = snapshot.hasChecksums ? snapshot.visit?.('key', visit, false) : undefined;
  if (pages === undefined) {
    await visitRows(snapshot.range('key', LOWEST_KEY, end), clock, (key, value) =>
      hasher.add(key, value),
    );
  }
  for (const _ of pages ?? []) {
    if (isPastEnd) break;
    if (turn.ends()) await nextTurn(clock);
  }
  return hasher.result;
}

/**
 * Computes the result of the Hash RPC. It covers the names and rows of all buckets, except rows
 * whose values differ between members.
 */
export async function hashBackend(snapshot: BackendSnapshot, clock: Clock): Promise<number> {
  let crc = 0;
  for (const bucket of BUCKETS) {
    crc = crc32c(Buffer.from(bucket, 'latin1'), crc);
    await visitRows(snapshot.range(bucket, LOWEST_KEY), clock, (key, value) => {
      if (isHashedRow(bucket, key)) {
        crc = crc32c(value, crc32c(key, crc));
      }
    });
  }
  return crc;
}

async function isAnyVisible(index: KeyIndex, revision: number, clock: Clock): Promise<boolean> {
  const found = new VisibleRevision();
  let isFound = false;
  let next: string | undefined = '';
  while (next !== undefined && !isFound) {
    next = index.visitChunk(next, CHUNK_KEYS, (_key, record) => {
      isFound ||= lookUp(record, revision, found);
    });
    if (next !== undefined && !isFound) {
      await nextTurn(clock);
    }
  }
  return isFound;
}

async function visitRows(
  rows: Iterable<Row>,
  clock: Clock,
  visit: (key: Buffer, value: Buffer) => void,
): Promise<void> {
  const turn = new Turn();
  for (const [key, value] of rows) {
    visit(key, value);
    turn.count(key.length + value.length);
    if (turn.ends()) await nextTurn(clock);
  }
}

/** Counts the rows of one turn of the event loop. */
class Turn {
  #rows = 0;
  #bytes = 0;

  count(rowBytes: number): void {
    this.#rows++;
    this.#bytes += rowBytes;
  }

  /** Whether the turn is full. If so, the next one begins. */
  ends(): boolean {
    if (this.#rows < CHUNK_ROWS && this.#bytes < CHUNK_BYTES) return false;
    this.#rows = 0;
    this.#bytes = 0;
    return true;
  }
}

function nextTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

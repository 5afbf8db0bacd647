import {
  type BackendSnapshot,
  BUCKETS,
  type Bucket,
  type Row,
  type RowBatch,
  requireStorableKey,
} from './backend.js';

const BATCH_ROWS = 1000;
const LOWEST_KEY = Buffer.alloc(1);

/** Yields the contents of a snapshot, which must stay open until the iteration ends. */
export function* snapshotRows(
  snapshot: BackendSnapshot,
  buckets: readonly Bucket[] = BUCKETS,
): Generator<RowBatch> {
  for (const bucket of buckets) {
    let rows: Row[] = [];
    for (const row of snapshot.range(bucket, LOWEST_KEY)) {
      rows.push(row);
      if (rows.length < BATCH_ROWS) continue;
      yield { bucket, rows };
      rows = [];
    }
    if (rows.length > 0) yield { bucket, rows };
  }
}

/**
 * Thrown if the rows of a source are not in ascending order. An append-only writer would silently
 * lose such rows.
 */
class RowOrderError extends Error {
  override readonly name = 'RowOrderError';
}

/** Checks that a source yields its rows in ascending order. */
export class RowOrderCheck {
  readonly #last = new Map<Bucket, Buffer>();

  /**
   * @throws RowOrderError
   * @throws RangeError for a key that no backend can store
   */
  check({ bucket, rows }: RowBatch): void {
    let last = this.#last.get(bucket);
    for (const [key] of rows) {
      requireStorableKey(key);
      if (last !== undefined && last.compare(key) >= 0) {
        throw new RowOrderError(`the rows of bucket ${bucket} are not in the order of their keys`);
      }
      last = key;
    }
    // Copy the key, because it may be a view that would keep a whole page in memory.
    if (last !== undefined) this.#last.set(bucket, Buffer.from(last));
  }
}

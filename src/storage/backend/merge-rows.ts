import { type KeyText, keyBytes, keyText } from '../../base/bytes.js';
import type { Row } from './backend.js';
import type { RowCursor } from './sorted-rows.js';
import type { BufferedValue, WriteBuffer } from './write-buffer.js';

/** An uncommitted batch, and a position in one of its tables. */
export interface Layer {
  readonly buffer: WriteBuffer;
  readonly cursor: RowCursor<BufferedValue>;
}

/**
 * Merges stored rows with uncommitted writes.
 *
 * `base` yields the stored rows of the range in ascending order. `layers` are cursors at the start
 * of the range, oldest writes first. A later layer overrides earlier ones, and every layer
 * overrides `base`. Yields at most `limit` rows below `end` (undefined: to the end of the bucket).
 */
export function* mergeRows(
  base: Generator<Row>,
  layers: readonly Layer[],
  end: KeyText | undefined,
  limit: number,
): Generator<Row> {
  try {
    let count = 0;
    let stored = nextStored(base);
    while (count < limit) {
      const key = smallestKey(layers, stored?.key);
      if (key === undefined || (end !== undefined && key >= end)) return;
      let row: Row | undefined;
      if (stored?.key === key) {
        row = stored.row;
        stored = nextStored(base);
      }
      for (const { buffer, cursor } of layers) {
        if (cursor.key !== key) continue;
        const value = buffer.read(cursor.value ?? null);
        row = value === null ? undefined : [row?.[0] ?? keyBytes(key), value];
        cursor.advance();
      }
      if (row !== undefined) {
        count++;
        yield row;
      }
    }
  } finally {
    base.return(undefined);
  }
}

function nextStored(base: Generator<Row>): { key: KeyText; row: Row } | undefined {
  const next = base.next();
  return next.done ? undefined : { key: keyText(next.value[0]), row: next.value };
}

function smallestKey(layers: readonly Layer[], stored: KeyText | undefined): KeyText | undefined {
  let smallest = stored;
  for (const { cursor } of layers) {
    const { key } = cursor;
    if (key !== undefined && (smallest === undefined || key < smallest)) {
      smallest = key;
    }
  }
  return smallest;
}

import type { KeyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { openKeyspace } from '../../../storage/offline/keyspace.js';
import { readDatabase } from '../database/database.js';
import { pageProgress } from '../database/file-hash.js';
import { type KeyRow, keyRowOf } from './key-row.js';
import { KeyRowSorter } from './key-runs.js';
import { PackedRows } from './packed-rows.js';

/**
 * Maximum size in bytes of the entries that are sorted in memory. When this size is reached, the
 * entries are written to a temporary file.
 */
const RUN_BYTES = 24 * 1024 * 1024;
/** Estimated memory use of an entry, including the value hash but not the key. */
const ENTRY_BYTES = 400;

/** A key as a read returns it, with the hash of its value instead of the value. */
export interface LiveEntry extends Omit<KeyRow, 'sub' | 'isDeleted'> {
  /** Position of the change in its transaction; undefined if it is not known. */
  readonly sub?: number | undefined;
}

export interface LiveEntriesOptions {
  /** Directory for temporary files. Nothing else may use it. */
  readonly temporary: string;
  readonly runBytes?: number;
  readonly onProgress?: ((read: number, total: number) => void) | undefined;
}

/**
 * Yields the keys of a database in order, as a read at the current revision returns them, for
 * `snapshot diff`. The file is sorted by revision, so the keys are sorted in runs that fit into
 * memory and then merged.
 * @throws DatabaseRowError, and any error from `readDatabase`
 */
export async function* liveEntries(
  fs: Fs,
  path: string,
  { temporary, runBytes = RUN_BYTES, onProgress }: LiveEntriesOptions,
): AsyncGenerator<LiveEntry> {
  const sorter = new KeyRowSorter(fs, temporary);
  try {
    await readDatabase(fs, path, async (database) => {
      const { bucket, userKeyOf } = await openKeyspace(database);
      const visit = pageProgress(database, onProgress);
      let open = new Map<KeyText, KeyRow>();
      let bytes = 0;
      for await (const rows of bucket?.rows({ visit, reuses: true }) ?? []) {
        for (const row of rows) {
          const entry = keyRowOf(userKeyOf(row).toString('latin1'), row);
          if (!open.has(entry.key)) bytes += entry.key.length + ENTRY_BYTES;
          open.set(entry.key, entry);
        }
        if (bytes < runBytes) continue;
        await sorter.add(packed(open));
        open = new Map();
        bytes = 0;
      }
      await sorter.add(packed(open));
    });
    yield* newest(sorter.from(''));
  } finally {
    await sorter.close();
  }
}

function packed(entries: ReadonlyMap<KeyText, KeyRow>): PackedRows {
  const rows = new PackedRows();
  for (const entry of entries.values()) rows.add(entry);
  return rows;
}

/** Yields the last row of each key, unless that row is a deletion. */
async function* newest(rows: AsyncIterable<KeyRow>): AsyncGenerator<LiveEntry> {
  let last: KeyRow | undefined;
  for await (const row of rows) {
    if (last !== undefined && last.key !== row.key && !last.isDeleted) yield last;
    last = row;
  }
  if (last !== undefined && !last.isDeleted) yield last;
}

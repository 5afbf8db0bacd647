import { type KeyText, keyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import type { RangeBounds } from '../../../base/range-bounds.js';
import { hashOf } from '../../../base/value-hash.js';
import type { KeyValue } from '../../../protocol/proto/gen/mvccpb/kv.js';
import { readDatabase } from '../database/database.js';
import { FileIndex, type FileIndexOptions, type IndexPage } from './index/file-index.js';

const HASH_BYTES = 32;
const ALL: RangeBounds = { start: '', end: undefined };
const PAGE = { limit: 10_000, maxBytes: 4 * 1024 * 1024 };

/** A key as a read returns it, with the size and the hash of its value instead of the value. */
export interface LiveEntry extends Omit<KeyValue, 'key' | 'value'> {
  readonly key: KeyText;
  /** SHA-256, as a Latin-1 string. */
  readonly valueHash: string;
  readonly valueBytes: number;
}

/**
 * Yields the keys of a database in order, as a read at a revision returns them, for
 * `snapshot diff`. The file is read and checked before the first key, so that nothing is printed of
 * one that is damaged.
 * @param revision one that is not compacted; default: the last
 * @throws DatabaseRowError, and any error from `readDatabase`
 */
export async function* liveEntries(
  fs: Fs,
  path: string,
  options: FileIndexOptions,
  revision = Number.POSITIVE_INFINITY,
): AsyncGenerator<LiveEntry> {
  let opened: FileIndex | undefined;
  try {
    const { index, hashes } = await readDatabase(fs, path, async (database) => {
      opened = new FileIndex(database, options);
      return { index: opened, hashes: await hashesOf(opened, revision) };
    });
    let at = 0;
    for await (const { keyValues, valueBytes } of pagesOf(index, revision, true)) {
      for (const [place, { key, value: _, ...numbers }] of keyValues.entries()) {
        const valueHash = hashes.toString('latin1', at, at + HASH_BYTES);
        at += HASH_BYTES;
        yield { key: keyText(key), ...numbers, valueHash, valueBytes: valueBytes[place] ?? 0 };
      }
    }
  } finally {
    await opened?.close();
  }
}

/** Returns the hashes of all values, in the order of their keys. */
async function hashesOf(index: FileIndex, revision: number): Promise<Buffer> {
  const hashes = Buffer.alloc(HASH_BYTES * (await index.count({ bounds: ALL, revision })));
  let at = 0;
  for await (const { keyValues } of pagesOf(index, revision, false))
    for (const { value } of keyValues) at += hashes.write(hashOf(value), at, 'latin1');
  return hashes;
}

async function* pagesOf(
  index: FileIndex,
  revision: number,
  keysOnly: boolean,
): AsyncGenerator<IndexPage> {
  for (let bounds = ALL; ;) {
    const page = await index.page({ ...PAGE, bounds, revision, keysOnly });
    yield page;
    if (page.next === undefined) return;
    bounds = { ...bounds, start: keyText(page.next) };
  }
}

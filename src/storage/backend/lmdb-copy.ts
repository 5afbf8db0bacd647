import type { Fs } from '../../base/platform/files/fs.js';
import { SyncFile } from '../../base/platform/files/sync-file.js';
import { BackendOpenError, BUCKETS, type FileCopy, type RowReader } from './backend.js';
import { checkLmdbFile } from './lmdb-file-check.js';
import { LmdbRowPages } from './lmdb-row-pages.js';
import { LmdbTrees } from './lmdb-trees.js';

const BLOCK_BYTES = 256 * 1024;
/** If less of a file is in use, sending its rows is faster than sending its pages. */
const LEAST_SHARE_IN_USE = 0.5;

/**
 * Returns the file as it was at one commit. Later commits overwrite only its meta pages, which
 * `trees` has kept, and pages that were free.
 *
 * @param requireHeld throws if no read transaction holds the commit any more
 */
export function copyOfCommit(trees: LmdbTrees, requireHeld: () => void): FileCopy | undefined {
  const { allocated: bytes, inUse } = trees.size();
  if (trees.tables.digests === undefined || inUse < LEAST_SHARE_IN_USE * bytes) return undefined;
  return {
    bytes,
    *blocks() {
      const head = Buffer.concat(trees.metaPages);
      yield head;
      for (let at = head.length; at < bytes; at += BLOCK_BYTES) {
        requireHeld();
        const block = Buffer.allocUnsafeSlow(Math.min(BLOCK_BYTES, bytes - at));
        // LMDB does not write free pages at the end of the file.
        yield block.fill(0, trees.read(block, at).length);
      }
    },
  };
}

/** See `BackendCopies.open`. LMDB would crash on a damaged file, so it does not see this one. */
export async function openLmdbCopy(fs: Fs, path: string): Promise<RowReader> {
  if (!(await checkLmdbFile(fs, path, { leaves: true, values: false }))) {
    throw new BackendOpenError(path, 'it is empty');
  }
  const file = SyncFile.open(path);
  try {
    const pages = new LmdbRowPages(new LmdbTrees(file), '');
    if (pages.checksumBytes === 0) throw new BackendOpenError(path, 'it has no checksums');
    for (const bucket of BUCKETS) {
      if (bucket !== 'key') for (const _ of pages.visit(bucket, () => {}, false));
    }
    return {
      get(bucket, key) {
        const [row] = pages.rows(bucket, key);
        return row?.[0].equals(key) ? row[1] : undefined;
      },
      visitKeys: (visit) => pages.visit('key', visit, false),
      close: () => file.close(),
    };
  } catch (error) {
    file.close();
    throw error;
  }
}

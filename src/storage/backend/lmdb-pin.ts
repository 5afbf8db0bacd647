import type { Fs } from '../../platform/fs.js';
import { LOCK_SUFFIX } from './lmdb-page.js';

/** Prevents LMDB from overwriting the pages of a commit until the pin is released. */
export interface LmdbPin {
  release(): Promise<void>;
}

/**
 * Holds a read transaction on an LMDB file that a server may be writing to, so that the state being
 * read stays intact. LMDB reads only the meta pages for this, so damage elsewhere in the file
 * cannot crash the process. Returns undefined if LMDB cannot open the file, or if its reader table
 * is missing. A missing table means that no process has the file open.
 */
export async function pinLmdbFile(fs: Fs, path: string): Promise<LmdbPin | undefined> {
  if ((await fs.stat(path + LOCK_SUFFIX)) === undefined) return undefined;
  try {
    const { open } = await import('lmdb');
    const root = open(path, { noSubdir: true, readOnly: true });
    const transaction = root.useReadTransaction();
    return {
      async release() {
        transaction.done();
        await root.close();
      },
    };
  } catch {
    // Without a read transaction, LmdbFile still detects pages that were overwritten.
    return undefined;
  }
}

import { dirname, join } from 'node:path';
import { isSystemError } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';

/** Name of the file for the test write. If a crash leaves it behind, the next start removes it. */
const PROBE_NAME = 'db.tmp.probe';
/**
 * Length of the test write, in bytes. A disk that accepted only a part of LMDB's last write has
 * less free space than this.
 */
const PROBE_BYTES = 4 * 1024 * 1024;

/**
 * Finds out why LMDB failed to write. On a full disk the system accepts only part of a write, and
 * LMDB reports that as "Input/output error". A test write next to the file gets the real error.
 *
 * @param path the LMDB file
 * @returns the error of the test write, or undefined if the system did not refuse that write
 */
export async function diskRefusal(fs: Fs, path: string): Promise<Error | undefined> {
  const probe = join(dirname(path), PROBE_NAME);
  try {
    const file = await fs.open(probe, { write: true, create: true, truncate: true });
    try {
      await file.write([Buffer.alloc(PROBE_BYTES, 1)], 0);
      await file.datasync();
    } finally {
      await file.close();
      await fs.remove(probe);
    }
    return undefined;
  } catch (refusal) {
    if (!isSystemError(refusal)) return undefined;
    refusal.path = path;
    return refusal;
  }
}

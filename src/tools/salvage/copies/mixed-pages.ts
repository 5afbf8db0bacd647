import type { PageVisitor } from '../../../storage/bbolt/bbolt-file.js';
import { decodeBranch } from '../../../storage/bbolt/branch.js';
import { PageKind } from '../../../storage/bbolt/page.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import type { DatabaseView } from '../../../storage/offline/database.js';
import { readBboltFile } from '../../files/bbolt/read-bbolt.js';

/**
 * Whether a bbolt tree of keys that reads as sound has a leaf of another time, as the copy of a
 * running member may. Readers only check that the rows of a leaf lie within the range that its
 * branch allows, so a leaf with just some of the right rows passes. Two things give it away:
 * - bbolt stores the first key of each leaf in the branch above it, and this leaf has another.
 * - A revision after the last compaction has no row.
 * @param compacted the revision of the tree's last compaction
 */
export async function hasMixedPages(
  { fs, path }: DatabaseView,
  compacted: number,
): Promise<boolean> {
  return readBboltFile(fs, path, async (file) => {
    const bucket = await file.bucket('key');
    if (bucket === undefined) return false;
    // The first key of each page that a branch names, and that the walk has not reached yet.
    const firstKeys = new Map<number, Buffer>();
    let expected: Buffer | undefined;
    const visit: PageVisitor = ({ header, bytes, site }) => {
      expected = firstKeys.get(header.id);
      firstKeys.delete(header.id);
      if (header.flags !== PageKind.branch) return;
      for (const { page, key } of decodeBranch(bytes, site)) firstKeys.set(page, Buffer.from(key));
    };
    let last = Math.max(compacted, 1);
    for await (const rows of file.walk(bucket, { visit, reuses: true, blocks: true })) {
      if (expected !== undefined && !rows[0]?.key.equals(expected)) return true;
      for (const { key } of rows) {
        const revision = mainRevisionOf(key);
        if (revision > last + 1) return true;
        last = Math.max(last, revision);
      }
    }
    return false;
  });
}

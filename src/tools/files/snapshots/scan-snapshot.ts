import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import type { LeafPlaces } from '../../../storage/bbolt/leaf.js';
import { PageUse } from '../../../storage/bbolt/page-use.js';
import { countUserKeys } from '../keys/key-rows.js';
import type { LiveKeyCount } from '../keys/live-key-count.js';

/** Is called at the start of each bucket. Returns the function to call with each of its leaves. */
type BucketListener = (name: string) => (leaf: LeafPlaces) => void;

/**
 * Reads every page of a bbolt file, checks the tree like bbolt's own check, and checks the rows of
 * the bucket `key`. Whatever else is computed from the rows shares this one pass. Returns the
 * number of keys that exist.
 * @throws BboltError if the file is damaged
 */
export async function scanSnapshot(
  file: BboltFile,
  keys: LiveKeyCount,
  onBucket: BucketListener,
): Promise<number> {
  const use = new PageUse(file.pageCount);
  for await (const bucket of file.buckets(use.visit)) {
    const name = bucket.name.toString('latin1');
    const isKeys = name === 'key';
    const onLeaf = onBucket(name);
    await file.eachLeaf(bucket, use.visit, (leaf) => {
      if (leaf.count === 0) return;
      if (isKeys) countUserKeys(leaf, keys, file.path);
      onLeaf(leaf);
    });
  }
  await use.checkFreelist(file);
  return keys.endPass() ?? (await countTheRest(file, keys));
}

/** Counts the remaining keys in further passes, if not all keys fit into memory at once. */
async function countTheRest(file: BboltFile, keys: LiveKeyCount): Promise<number> {
  const bucket = await file.bucket('key');
  for (;;) {
    if (bucket !== undefined) {
      await file.eachLeaf(bucket, undefined, (leaf) => countUserKeys(leaf, keys, file.path));
    }
    const counted = keys.endPass();
    if (counted !== undefined) return counted;
  }
}

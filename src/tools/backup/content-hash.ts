import { createHash, createHmac } from 'node:crypto';
import type { Fs } from '../../base/platform/files/fs.js';
import { BboltFile } from '../../storage/bbolt/bbolt-file.js';
import { elementsOf, type LeafPlaces } from '../../storage/bbolt/leaf.js';
import type { EncryptionKeys } from './encryption-keys.js';

/** Rows of the bucket `meta` that say how far the member has applied the Raft log. */
const LOG_POSITION: readonly string[] = ['consistent_index', 'term'];
/**
 * Marks the start of a bucket in the sequence of lengths that is hashed. No key has this length.
 */
const NEW_BUCKET = 0xffffffff;

/**
 * Computes a hash of all rows of a snapshot: keys with their history, leases, users, members and so
 * on. The hash depends neither on the page layout nor on the position in the Raft log, so two
 * members with the same data have the same hash.
 * @throws BboltError if the file is damaged
 */
export async function contentHash(fs: Fs, path: string): Promise<string> {
  // Hash the rows and their lengths separately, so that each hash needs only one update per page.
  const rows = createHash('sha256');
  const lengths = createHash('sha256');
  const file = await BboltFile.open(fs, path);
  try {
    for await (const bucket of file.buckets()) {
      rows.update(bucket.name);
      lengths.update(Uint32Array.of(NEW_BUCKET, bucket.name.length));
      const isMeta = bucket.name.toString() === 'meta';
      await file.eachLeaf(bucket, undefined, (leaf) => {
        if (isMeta) {
          for (const { key, value } of elementsOf(leaf)) {
            if (LOG_POSITION.includes(key.toString())) continue;
            rows.update(key).update(value);
            lengths.update(Uint32Array.of(key.length, value.length));
          }
          return;
        }
        // The keys and values of a leaf are contiguous, so hash them in one update.
        const { bytes, places } = leaf;
        rows.update(bytes.subarray(places[0] ?? 0, places.at(-1) ?? 0));
        lengths.update(lengthsOf(leaf));
      });
    }
  } finally {
    await file.close();
  }
  return createHash('sha256').update(rows.digest()).update(lengths.digest()).digest('hex');
}

function lengthsOf({ count, places }: LeafPlaces): Uint32Array {
  const lengths = new Uint32Array(2 * count);
  for (let index = 0; index < lengths.length; index++) {
    lengths[index] = (places[index + 1] ?? 0) - (places[index] ?? 0);
  }
  return lengths;
}

/**
 * Returns a fingerprint that is equal for two backups if they can share one file, that is, if they
 * have the same content and are encrypted for the same readers. Returns undefined if the backup is
 * encrypted and there is no `secret`.
 *
 * Anybody can read the fingerprint in the manifest. For an encrypted backup it therefore depends on
 * a secret. Otherwise an attacker could use it to confirm a guess of the data.
 */
export function fingerprintOf(
  content: string,
  keys: EncryptionKeys | undefined,
  secret: Uint8Array | undefined,
): string | undefined {
  if (keys === undefined) return content;
  if (secret === undefined) return undefined;
  const readers = 'passphrase' in keys ? keys.passphrase : keys.recipients.toSorted();
  return createHmac('sha256', secret)
    .update(JSON.stringify([content, readers]))
    .digest('hex');
}

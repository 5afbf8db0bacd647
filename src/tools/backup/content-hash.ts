import { createHash, createHmac } from 'node:crypto';
import { ByteBatch } from '../../base/byte-batch.js';
import type { LeafPlaces } from '../../storage/bbolt/leaf.js';
import { META } from '../../storage/mvcc/meta-rows.js';
import type { EncryptionKeys } from '../encryption/encryption-keys.js';

/*
 * Finds out whether the data has changed since the previous backup. If it has not,
 * `store-snapshot.ts` duplicates that backup's file instead of sending the same data again.
 */

/** Rows of the bucket `meta` that say how far the member has applied the Raft log. */
const LOG_POSITION: readonly string[] = [META.appliedIndex.name, META.term.name];
/**
 * Marks the start of a bucket in the sequence of lengths that is hashed. No key has this length.
 */
const NEW_BUCKET = 0xffffffff;

/**
 * A hash of all rows of a snapshot: keys with their history, leases, users, members and so on. The
 * hash depends neither on the page layout nor on the position in the Raft log, so two members with
 * the same data have the same hash.
 */
export class ContentHash {
  // The rows and their lengths have separate hashes, so that all rows of a leaf page can be hashed
  // in one call, as they lie in the page.
  readonly #rowHash = createHash('sha256');
  readonly #lengthHash = createHash('sha256');
  readonly #rows = new ByteBatch((bytes) => this.#rowHash.update(bytes));
  readonly #lengths = new ByteBatch((bytes) => this.#lengthHash.update(bytes));
  #isMeta = false;

  addBucket(name: string): void {
    this.#isMeta = name === 'meta';
    this.#rows.add(Buffer.from(name, 'latin1'));
    this.#lengths.addUint32(NEW_BUCKET);
    this.#lengths.addUint32(name.length);
  }

  /** Adds the rows of a leaf page. `places` has the offsets of each key and value in `bytes`. */
  addLeaf({ bytes, count, places }: LeafPlaces): void {
    if (!this.#isMeta) this.#rows.add(bytes, places[0], places[2 * count]);
    for (let index = 0; index < 2 * count; index += 2) {
      const keyAt = places[index] as number;
      const valueAt = places[index + 1] as number;
      const end = places[index + 2] as number;
      if (this.#isMeta) {
        if (LOG_POSITION.includes(bytes.toString('latin1', keyAt, valueAt))) continue;
        this.#rows.add(bytes, keyAt, end);
      }
      this.#lengths.addUint32(valueAt - keyAt);
      this.#lengths.addUint32(end - valueAt);
    }
  }

  /** Returns the hash in hexadecimal. */
  digest(): string {
    this.#rows.flush();
    this.#lengths.flush();
    const parts = [this.#rowHash.digest(), this.#lengthHash.digest()];
    return createHash('sha256').update(Buffer.concat(parts)).digest('hex');
  }
}

/**
 * Returns a fingerprint that is equal for two backups if they can share one file, that is, if they
 * have the same content and are encrypted for the same public keys or passphrase. Returns undefined
 * if the backup is encrypted and there is no `secret`.
 *
 * Anybody can read the fingerprint in the manifest. For an encrypted backup it therefore depends on
 * a secret of this machine (`machine-secret.ts`). Otherwise an attacker could use it to confirm a
 * guess of the data.
 */
export function fingerprintOf(
  content: string,
  keys: EncryptionKeys | undefined,
  secret: Uint8Array | undefined,
): string | undefined {
  if (keys === undefined) return content;
  if (secret === undefined) return undefined;
  const readers = 'passphrase' in keys ? keys.passphrase.reveal() : keys.recipients.toSorted();
  return createHmac('sha256', secret)
    .update(JSON.stringify([content, readers]))
    .digest('hex');
}

import {
  type DecryptionKeys,
  type EncryptionKeys,
  recipientOf,
} from '../../encryption/encryption-keys.js';
import { type BackupStore, isFileRefusal } from '../../stores/store.js';
import { type CatalogEntry, readCatalog } from '../catalog.js';
import { recipientId } from './key-ids.js';

/** The latest encrypted backup is looked for among this many. */
const SEARCHED_BACKUPS = 8;

/**
 * Returns keys for a new backup that the user's decryption keys open. They come from those keys
 * alone: whoever can write to a store could name a recipient of their own in it. The store only
 * chooses among them, because a key file also has the retired keys.
 * @throws StoreError
 */
export async function encryptionKeysFrom(
  { identities, passphrase }: DecryptionKeys,
  store: BackupStore | undefined,
): Promise<EncryptionKeys> {
  const entries = store === undefined ? [] : await latestEntries(store);
  const manifests = entries.flatMap(({ manifest }) => (manifest instanceof Error ? [] : manifest));
  const latest = manifests.findLast(({ key_kind }) => key_kind !== undefined);
  const usesPassphrase = identities.length === 0 || latest?.key_kind === 'passphrase';
  if (passphrase !== undefined && usesPassphrase) return { passphrase };
  const own = await Promise.all(identities.map(recipientOf));
  const current = own.filter((recipient) => latest?.key_ids?.includes(recipientId(recipient)));
  return { recipients: current.length > 0 ? current : own.slice(-1) };
}

function latestEntries(store: BackupStore): Promise<readonly CatalogEntry[]> {
  return readCatalog(store, { limit: SEARCHED_BACKUPS }).catch((error: unknown) => {
    if (isFileRefusal(error)) return [];
    throw error;
  });
}

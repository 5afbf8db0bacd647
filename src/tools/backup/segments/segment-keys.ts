import { buffer } from 'node:stream/consumers';
import { oneByOne } from '../../../base/chunks.js';
import { Secret } from '../../../base/secret.js';
import { BackupDamage } from '../../archives/damage.js';
import { decrypted, encrypted } from '../../encryption/encryption.js';
import {
  BackupKeyError,
  type DecryptionKeys,
  type EncryptionKeys,
  recipientOf,
} from '../../encryption/encryption-keys.js';
import type { BackupStore, StoredFile } from '../../stores/store.js';
import type { Manifest } from '../manifest.js';

/*
 * Deriving a key from a passphrase takes up to a second, which is too slow to repeat for thousands
 * of segments. The segments of a backup are therefore encrypted for an age identity, and only this
 * identity is encrypted with the passphrase. The encrypted identity is stored in a separate file.
 */

export const KEY_SUFFIX = '.key.age';
/** Number of trailing characters of the recipient that go into the file name to make it unique. */
const NAME_CHARACTERS = 8;

/** Returns the files with the passphrase-encrypted identities for the segments of a backup. */
export function keyFiles(files: readonly StoredFile[], backup: string): StoredFile[] {
  return files.filter(({ name }) => name.startsWith(`${backup}.`) && name.endsWith(KEY_SUFFIX));
}

/**
 * Returns the encryption keys for new segments of a backup. Recipients are returned unchanged. For
 * a passphrase, the result is the recipient of the backup's stored identity, which is created if
 * there is none yet.
 * @throws StoreError
 */
export async function segmentEncryption(
  store: BackupStore,
  backup: string,
  keys: EncryptionKeys | undefined,
): Promise<EncryptionKeys | undefined> {
  if (keys === undefined || !('passphrase' in keys)) return keys;
  const { generateX25519Identity } = await import('age-encryption');
  const [known] = await storedIdentities(store, keyFiles(await store.list(), backup), {
    identities: [],
    passphrase: keys.passphrase,
  });
  // Its recipient is not stored, so a post-quantum key would only make each segment larger.
  const identity = known ?? new Secret(await generateX25519Identity());
  const recipient = await recipientOf(identity);
  if (known !== undefined) return { recipients: [recipient] };
  const name = `${backup}.${recipient.slice(-NAME_CHARACTERS)}${KEY_SUFFIX}`;
  const file = await store.create(name);
  try {
    for await (const chunk of encrypted(oneByOne([Buffer.from(identity.reveal())]), keys))
      await file.write(chunk);
    await file.publish();
  } finally {
    await file.discard();
  }
  return { recipients: [recipient] };
}

/**
 * Returns the keys for reading the segments of a backup: the user's own, and the stored identities
 * that the user's passphrase decrypts.
 * @throws BackupDamage if the file with the identity is missing; StoreError
 */
export async function segmentDecryption(
  store: BackupStore,
  { name, key_kind }: Manifest,
  keys: DecryptionKeys | undefined,
): Promise<DecryptionKeys | undefined> {
  if (keys?.passphrase === undefined) return keys;
  const files = keyFiles(await store.list(), name);
  // A backup with a passphrase should have a file with an identity. If the user has also given an
  // identity, a missing file is not reported, because an earlier release may have encrypted the
  // segments for that identity instead.
  if (files.length === 0 && key_kind === 'passphrase' && keys.identities.length === 0) {
    throw new BackupDamage(`the file with its key, ${name}.*${KEY_SUFFIX}, is missing`);
  }
  const stored = await storedIdentities(store, files, keys);
  return { ...keys, identities: [...keys.identities, ...stored] };
}

/** Returns the stored identities that the passphrase can decrypt. */
async function storedIdentities(
  store: BackupStore,
  files: readonly StoredFile[],
  keys: DecryptionKeys,
): Promise<readonly Secret[]> {
  const identities: Secret[] = [];
  for (const { name } of files) {
    try {
      const identity = await buffer(decrypted(store.read(name), keys));
      identities.push(new Secret(identity.toString()));
    } catch (error) {
      // This key was encrypted with another passphrase. Reading a segment that needs it will fail.
      if (!(error instanceof BackupKeyError)) throw error;
    }
  }
  return identities;
}

import { createHash, randomBytes } from 'node:crypto';
import { BackupDamage } from '../../archives/damage.js';
import { checkFileKey } from '../../encryption/encryption.js';
import {
  BackupKeyError,
  type DecryptionKeys,
  type EncryptionKeys,
  isSshRecipient,
} from '../../encryption/encryption-keys.js';
import { type BackupStore, isFileRefusal, readStored } from '../../stores/store.js';
import { keyText, type Manifest } from '../manifest.js';

/*
 * Tells which encryption key a backup needs. A store can have backups for several keys, and a
 * machine that has only a public key cannot try to decrypt them. So a manifest has an id for each
 * key of its backup.
 *
 * The id of a public key (a *recipient*, in the terms of the format `age`) is a hash of that key. A
 * hash of a passphrase would help an attacker to guess the passphrase, so its id is random. To give
 * one passphrase the same id each time, a new backup takes over the id of an earlier backup that
 * the passphrase opens.
 */

const ID_CHARACTERS = 16;
/**
 * A new backup tries its passphrase on earlier backups with at most this many different ids,
 * because each try costs a slow derivation of the key.
 */
const MAX_PASSPHRASE_IDS = 3;
/** {@link KeyTrial.preferred} tries at most this many backups. Each may cost a request. */
const MAX_TRIALS = 64;
/** The start of a file that is read for its header: enough for over a hundred recipients. */
const HEAD_BYTES = 128 * 1024;

/**
 * Finds out which backups the user's decryption keys open. It reads only the headers of the files.
 */
export class KeyTrial {
  readonly #store: BackupStore;
  readonly #keys: DecryptionKeys | undefined;
  /** Whether the keys open a backup, by the backup's key ids, or by its name if it has no ids. */
  readonly #results = new Map<string, boolean>();

  constructor(store: BackupStore, keys: DecryptionKeys | undefined) {
    this.#store = store;
    this.#keys = keys;
  }

  /**
   * Whether the keys open a backup. Returns undefined if its file is damaged or refused.
   * @throws StoreError if the store itself fails
   */
  async opens({ name, file, key_ids }: Manifest): Promise<boolean | undefined> {
    if (!file.encodings.includes('age')) return true;
    const id = key_ids?.join() ?? name;
    const result = this.#results.get(id) ?? (await this.#try(file.name));
    if (result !== undefined) this.#results.set(id, result);
    return result;
  }

  /**
   * Chooses among candidates, such as plans for a restore, each of which has a backup. Returns the
   * first item whose backup the user's keys open, or that cannot be tried because its file is
   * damaged or not handed out. If there is none, returns the first item, so that the caller's
   * attempt with it reports the wrong key.
   * @throws StoreError if the store itself fails
   */
  async preferred<T>(items: readonly T[], of: (item: T) => Manifest): Promise<T | undefined> {
    const ids = new Set(items.map(of).map((each) => each.key_ids?.join() ?? each.name));
    if (ids.size < 2) return items[0];
    for (const item of items) {
      if (this.#results.size >= MAX_TRIALS) break;
      if ((await this.opens(of(item))) !== false) return item;
    }
    return items[0];
  }

  async #try(file: string): Promise<boolean | undefined> {
    try {
      await checkFileKey(await readStored(this.#store, file, HEAD_BYTES), this.#keys);
      return true;
    } catch (error) {
      if (error instanceof BackupKeyError) return false;
      if (error instanceof BackupDamage || isFileRefusal(error)) return undefined;
      throw error;
    }
  }
}

/** The keys with which this process encrypts, and how they relate to the backups in a store. */
export class OwnKeys {
  readonly #keys: EncryptionKeys | undefined;
  readonly #trial: KeyTrial;

  constructor(store: BackupStore, keys: EncryptionKeys | undefined) {
    const passphrase = keys !== undefined && 'passphrase' in keys ? keys.passphrase : undefined;
    this.#keys = keys;
    this.#trial = new KeyTrial(store, { identities: [], passphrase });
  }

  /**
   * Whether a backup is proven to be encrypted for exactly these keys. A passphrase can be tried on
   * the backup. Public keys can only be compared with the ids in the manifest, so the result is
   * false if it has none.
   * @throws StoreError
   */
  async match(manifest: Manifest): Promise<boolean> {
    const keys = this.#keys;
    if (manifest.file.encodings.includes('age') !== (keys !== undefined)) return false;
    if (keys === undefined) return true;
    if ('recipients' in keys)
      return manifest.key_ids?.join() === recipientIds(keys.recipients).join();
    return manifest.key_kind !== 'recipients' && (await this.#trial.opens(manifest)) === true;
  }

  /**
   * Returns {@link Manifest.key_ids} for a new backup.
   * @param earlier oldest first
   * @throws StoreError
   */
  async ids(earlier: readonly Manifest[]): Promise<readonly string[] | undefined> {
    const keys = this.#keys;
    if (keys === undefined) return undefined;
    if ('recipients' in keys) return recipientIds(keys.recipients);
    const labelled = earlier.filter((each) => each.key_kind === 'passphrase' && each.key_ids);
    const latestOfEach = labelled.filter(
      (each) => each === labelled.findLast((other) => keyText(other) === keyText(each)),
    );
    for (const manifest of latestOfEach.slice(-MAX_PASSPHRASE_IDS).reverse()) {
      if (await this.match(manifest)) return manifest.key_ids;
    }
    return [`passphrase:${randomBytes(4).toString('hex')}`];
  }
}

function recipientIds(recipients: readonly string[]): string[] {
  return [...new Set(recipients.map(recipientId))].sort();
}

/**
 * Returns the id of a public key. It is chosen so that users can compute it themselves: it is the
 * start of what `ssh-keygen -l` prints for an SSH key, or `sha256sum` for the line of an age
 * recipient.
 */
export function recipientId(recipient: string): string {
  const hash = createHash('sha256');
  if (!isSshRecipient(recipient)) {
    return `age:${hash.update(`${recipient}\n`).digest('hex').slice(0, ID_CHARACTERS)}`;
  }
  const key = Buffer.from(recipient.split(/\s+/)[1] ?? '', 'base64');
  return `SHA256:${hash.update(key).digest('base64').slice(0, ID_CHARACTERS)}`;
}

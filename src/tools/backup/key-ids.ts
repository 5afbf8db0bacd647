import { createHash, randomBytes } from 'node:crypto';
import { BackupDamage } from './damage.js';
import { checkFileKey } from './encryption.js';
import {
  BackupKeyError,
  type DecryptionKeys,
  type EncryptionKeys,
  isSshRecipient,
} from './encryption-keys.js';
import { keyText, type Manifest } from './manifest.js';
import { type BackupStore, isFileRefusal, readStored } from './store.js';

/*
 * A manifest names the keys of its backup. The id of a recipient is a hash of that public key. A
 * hash of a passphrase would help to guess it, so its id is random, and a new backup takes over the
 * id of an earlier one that the passphrase opens.
 */

const ID_CHARACTERS = 16;
/** A new backup tries this many ids of passphrases. Each costs a derivation of the key. */
const MAX_PASSPHRASE_IDS = 3;
/** {@link KeyTrial.preferred} tries at most this many backups. Each may cost a request. */
const MAX_TRIALS = 64;
/** The start of a file that is read for its header: enough for over a hundred recipients. */
const HEAD_BYTES = 128 * 1024;

/** Finds out which backups some keys open, from the headers of their files. */
export class KeyTrial {
  readonly #store: BackupStore;
  readonly #keys: DecryptionKeys | undefined;
  /** By the ids of the keys, or by the name of a backup that has none. */
  readonly #results = new Map<string, boolean>();

  constructor(store: BackupStore, keys: DecryptionKeys | undefined) {
    this.#store = store;
    this.#keys = keys;
  }

  /**
   * Returns undefined if the file is damaged or refused.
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
   * Returns the first of some backups that the keys may open, or else the first.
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

/** The keys for which a program encrypts. */
export class OwnKeys {
  readonly #keys: EncryptionKeys | undefined;
  readonly #trial: KeyTrial;

  constructor(store: BackupStore, keys: EncryptionKeys | undefined) {
    const passphrase = keys !== undefined && 'passphrase' in keys ? keys.passphrase : undefined;
    this.#keys = keys;
    this.#trial = new KeyTrial(store, { identities: [], passphrase });
  }

  /**
   * Whether a backup is proven to be for exactly these keys. That cannot be proven for recipients
   * if the manifest has no ids.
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

/** Users can compute it: with `ssh-keygen -l`, or with `sha256sum` from the line of a recipient. */
function recipientId(recipient: string): string {
  const hash = createHash('sha256');
  if (!isSshRecipient(recipient)) {
    return `age:${hash.update(`${recipient}\n`).digest('hex').slice(0, ID_CHARACTERS)}`;
  }
  const key = Buffer.from(recipient.split(/\s+/)[1] ?? '', 'base64');
  return `SHA256:${hash.update(key).digest('base64').slice(0, ID_CHARACTERS)}`;
}

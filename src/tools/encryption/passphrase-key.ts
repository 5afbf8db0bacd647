import { randomBytes, scrypt } from 'node:crypto';
import { promisify } from 'node:util';
import type { Identity, Recipient, Stanza } from 'age-encryption';
import type { Secret } from '../../base/secret.js';
import { TAG_BYTES } from './chacha20-poly1305.js';
import { FILE_KEY_BYTES, sealFileKey, unpaddedBase64, unsealFileKey } from './file-key.js';

/*
 * Encryption with a passphrase in the format `age` (https://age-encryption.org/v1). A key is
 * derived from the passphrase with scrypt, and encrypts the random key of the file. The result is
 * stored in an entry of the header, a *stanza* (see `file-key.ts`).
 *
 * The library age-encryption can do this too, but runs scrypt in JavaScript. That blocks the thread
 * for a second or more, and a server that makes its own backups would lose its leadership. Node.js
 * runs scrypt on another thread.
 */

const KIND = 'scrypt';
const SALT_BYTES = 16;
const KEY_BYTES = 32;
/** The scrypt cost for new backups, as a base-2 logarithm. It needs 64 MiB of memory. */
const WORK_FACTOR = 16;
/**
 * The highest scrypt cost accepted for decryption. It needs 1 GiB of memory, four times as much as
 * the default of the `age` program.
 */
const MAX_WORK_FACTOR = 20;
const BLOCK_SIZE = 8;

/** Encrypts the key of a file with a passphrase. */
export class PassphraseRecipient implements Recipient {
  readonly #passphrase: Secret;
  readonly #workFactor: number;

  constructor(passphrase: Secret, workFactor = WORK_FACTOR) {
    this.#passphrase = passphrase;
    this.#workFactor = workFactor;
  }

  async wrapFileKey(fileKey: Uint8Array): Promise<Stanza[]> {
    const salt = randomBytes(SALT_BYTES);
    const key = await keyOf(this.#passphrase, salt, this.#workFactor);
    const args = [KIND, unpaddedBase64(salt), String(this.#workFactor)];
    return [{ args, body: sealFileKey(key, fileKey) }];
  }
}

/** Decrypts the key of a file that was encrypted with a passphrase. */
export class PassphraseIdentity implements Identity {
  readonly #passphrase: Secret;

  constructor(passphrase: Secret) {
    this.#passphrase = passphrase;
  }

  /**
   * Returns null if the passphrase is wrong, or if the file is encrypted for recipients.
   * @throws Error if the stanza is invalid or demands too much work
   */
  async unwrapFileKey(stanzas: Stanza[]): Promise<Uint8Array | null> {
    const [stanza] = stanzas;
    if (stanza?.args[0] !== KIND) return null;
    const [, saltText = '', work = ''] = stanza.args;
    const salt = Buffer.from(saltText, 'base64');
    const isValid = stanzas.length === 1 && salt.length === SALT_BYTES && /^[1-9]\d?$/.test(work);
    const isCanonical = stanza.args.length === 3 && saltText === unpaddedBase64(salt);
    const hasFileKey = stanza.body.length === FILE_KEY_BYTES + TAG_BYTES;
    if (!isValid || !isCanonical || !hasFileKey) throw new Error('invalid scrypt stanza');
    if (Number(work) > MAX_WORK_FACTOR) throw new Error(`the work factor ${work} is too high`);
    return unsealFileKey(await keyOf(this.#passphrase, salt, Number(work)), stanza.body);
  }
}

const LABEL = Buffer.from('age-encryption.org/v1/scrypt');
const deriveKey = promisify<string, Buffer, number, object, Buffer>(scrypt);

function keyOf(passphrase: Secret, salt: Buffer, work: number): Promise<Buffer> {
  const N = 2 ** work;
  // Twice the memory that the algorithm needs, so that this limit is never reached.
  const options = { N, r: BLOCK_SIZE, p: 1, maxmem: 256 * N * BLOCK_SIZE };
  return deriveKey(passphrase.reveal(), Buffer.concat([LABEL, salt]), KEY_BYTES, options);
}

import { createCipheriv, createDecipheriv, randomBytes } from 'node:crypto';
import { xsalsa20poly1305 } from '@noble/ciphers/salsa.js';
import { asBuffer } from '../../base/bytes.js';
import type { Secret } from '../../base/secret.js';
import { shownKey } from '../../base/shown-key.js';
import { type DecryptionKeys, encryptionOf, keyText, lackOfKeys } from './encrypted-value.js';

/*
 * Decrypts and encrypts values as a Kubernetes API server does with its providers `aescbc`,
 * `aesgcm` and `secretbox`. `encryption-config.ts` reads the keys from the user's file.
 */

const CBC_IV_BYTES = 16;
const GCM_NONCE_BYTES = 12;
const GCM_TAG_BYTES = 16;
const SECRETBOX_NONCE_BYTES = 24;

interface Provider {
  /** The possible lengths of a key, in bytes. */
  readonly keyBytes: readonly number[];
  /**
   * Decrypts a value.
   * @param storedKey the value's key in etcd, which `aesgcm` authenticates
   * @throws Error if the secret is wrong or the data is damaged
   */
  open(secret: Buffer, data: Buffer, storedKey: Uint8Array): Buffer;
  /** Encrypts a value. */
  seal(secret: Buffer, plain: Buffer, storedKey: Uint8Array): Buffer;
}

/** The providers whose keys are in the configuration. */
export const PROVIDERS = {
  aescbc: {
    keyBytes: [16, 24, 32],
    open(secret, data) {
      const iv = data.subarray(0, CBC_IV_BYTES);
      const cipher = createDecipheriv(`aes-${8 * secret.length}-cbc`, secret, iv);
      return Buffer.concat([cipher.update(data.subarray(CBC_IV_BYTES)), cipher.final()]);
    },
    seal(secret, plain) {
      const iv = randomBytes(CBC_IV_BYTES);
      const cipher = createCipheriv(`aes-${8 * secret.length}-cbc`, secret, iv);
      return Buffer.concat([iv, cipher.update(plain), cipher.final()]);
    },
  },
  aesgcm: {
    keyBytes: [16, 24, 32],
    open(secret, data, storedKey) {
      const name = `aes-${8 * secret.length}-gcm` as 'aes-256-gcm';
      const nonce = data.subarray(0, GCM_NONCE_BYTES);
      const cipher = createDecipheriv(name, secret, nonce, { authTagLength: GCM_TAG_BYTES });
      cipher.setAAD(storedKey).setAuthTag(data.subarray(-GCM_TAG_BYTES));
      const text = data.subarray(GCM_NONCE_BYTES, -GCM_TAG_BYTES);
      return Buffer.concat([cipher.update(text), cipher.final()]);
    },
    seal(secret, plain, storedKey) {
      const name = `aes-${8 * secret.length}-gcm` as 'aes-256-gcm';
      const nonce = randomBytes(GCM_NONCE_BYTES);
      const cipher = createCipheriv(name, secret, nonce).setAAD(storedKey);
      return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
    },
  },
  secretbox: {
    keyBytes: [32],
    open(secret, data) {
      const box = xsalsa20poly1305(secret, data.subarray(0, SECRETBOX_NONCE_BYTES));
      return asBuffer(box.decrypt(data.subarray(SECRETBOX_NONCE_BYTES)));
    },
    seal(secret, plain) {
      const nonce = randomBytes(SECRETBOX_NONCE_BYTES);
      return Buffer.concat([nonce, xsalsa20poly1305(secret, nonce).encrypt(plain)]);
    },
  },
} satisfies Record<string, Provider>;

export interface ProviderKey {
  readonly provider: keyof typeof PROVIDERS;
  readonly name: string;
  readonly secret: Secret<Buffer>;
}

/**
 * The keys of an EncryptionConfiguration. An encrypted value names its provider and key in a prefix
 * such as `k8s:enc:aescbc:v1:key1:`, and every key that matches is tried. The configuration lists
 * keys by resource, but that is ignored, because an old value may have been written under an
 * earlier configuration.
 */
export class ProviderKeys implements DecryptionKeys {
  readonly #keys: readonly (ProviderKey & { readonly prefix: Buffer })[];
  firstFailure: string | undefined;

  constructor(keys: readonly ProviderKey[]) {
    this.#keys = keys.map((key) => ({
      ...key,
      prefix: Buffer.from(`k8s:enc:${key.provider}:v1:${key.name}:`),
    }));
  }

  decrypt<T extends object>(
    key: Uint8Array,
    value: Buffer,
    read: (plain: Buffer, encrypt: (plain: Buffer) => Buffer) => T | undefined,
  ): T | string {
    const encryption = encryptionOf(value);
    if (encryption === undefined) return 'it is not encrypted';
    if (encryption.provider === 'kms') return lackOfKeys(encryption);
    const keys = this.#keys.filter(({ prefix }) => value.subarray(0, prefix.length).equals(prefix));
    for (const { provider, secret, prefix } of keys) {
      const plain = opened(
        PROVIDERS[provider],
        secret.reveal(),
        value.subarray(prefix.length),
        key,
      );
      const encrypt = (other: Buffer) =>
        Buffer.concat([prefix, PROVIDERS[provider].seal(secret.reveal(), other, key)]);
      const result = plain === undefined ? undefined : read(plain, encrypt);
      if (result !== undefined) return result;
    }
    const [tried] = keys;
    const reason =
      tried === undefined
        ? `the configuration lacks ${keyText(encryption)}`
        : `${keyText({ ...encryption, key: tried.name })} of the configuration is wrong, or the value is damaged`;
    this.firstFailure ??= `${shownKey(key)} was not decrypted: ${reason}`;
    return reason;
  }
}

function opened(provider: Provider, ...input: Parameters<Provider['open']>): Buffer | undefined {
  try {
    return provider.open(...input);
  } catch {
    // The ciphers report a wrong key and damaged data alike, with errors of no special class.
    return undefined;
  }
}

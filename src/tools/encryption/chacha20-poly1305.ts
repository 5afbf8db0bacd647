/**
 * The authenticated cipher of the format `age`. Node.js has it natively, which is several times
 * faster than JavaScript. Other runtimes, such as Bun, lack it, and use the library instead.
 */
import { createCipheriv, createDecipheriv, getCiphers } from 'node:crypto';
import { chacha20poly1305 } from '@noble/ciphers/chacha.js';

const NAME = 'chacha20-poly1305';
/** The length of the authentication tag, which follows the encrypted content. */
export const TAG_BYTES = 16;

interface Cipher {
  seal(key: Uint8Array, nonce: Uint8Array, content: Uint8Array): Buffer;
  /** Returns undefined if the tag does not match: the key is wrong, or the bytes were changed. */
  open(key: Uint8Array, nonce: Uint8Array, sealed: Uint8Array): Buffer | undefined;
}

const NATIVE: Cipher = {
  seal(key, nonce, content) {
    const cipher = createCipheriv(NAME, key, nonce, { authTagLength: TAG_BYTES });
    return Buffer.concat([cipher.update(content), cipher.final(), cipher.getAuthTag()]);
  },
  open(key, nonce, sealed) {
    const decipher = createDecipheriv(NAME, key, nonce, { authTagLength: TAG_BYTES });
    decipher.setAuthTag(sealed.subarray(-TAG_BYTES));
    const content = decipher.update(sealed.subarray(0, -TAG_BYTES));
    try {
      decipher.final();
    } catch {
      return undefined;
    }
    return content;
  },
};

const PORTABLE: Cipher = {
  seal: (key, nonce, content) => Buffer.from(chacha20poly1305(key, nonce).encrypt(content)),
  open(key, nonce, sealed) {
    const cipher = chacha20poly1305(key, nonce);
    try {
      return Buffer.from(cipher.decrypt(sealed));
    } catch {
      return undefined;
    }
  },
};

/** @param available the names of the ciphers that the runtime has */
export function chooseCipher(available: readonly string[]): Cipher {
  return available.includes(NAME) ? NATIVE : PORTABLE;
}

export const CIPHER: Cipher = chooseCipher(getCiphers());

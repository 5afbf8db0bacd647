import { CIPHER } from './chacha20-poly1305.js';

/*
 * Every file in the `age` format is encrypted with a random *file key*. The header has one entry,
 * called a *stanza*, for each recipient, in which the file key is encrypted with a *wrapping key*
 * that only this recipient can derive. `passphrase-key.ts` and `ssh-key.ts` derive
 * wrapping keys, and share the encryption here.
 */

export const FILE_KEY_BYTES = 16;
/** Each wrapping key is used once, so the nonce may be constant. */
const NONCE = Buffer.alloc(12);

/** Encrypts a file key. The result is the body of a stanza. */
export function sealFileKey(wrappingKey: Uint8Array, fileKey: Uint8Array): Buffer {
  return CIPHER.seal(wrappingKey, NONCE, fileKey);
}

/** Decrypts the body of a stanza. Returns null if it was encrypted with another wrapping key. */
export function unsealFileKey(wrappingKey: Uint8Array, body: Uint8Array): Buffer | null {
  return CIPHER.open(wrappingKey, NONCE, body) ?? null;
}

/** Encodes an argument of a stanza. */
export function unpaddedBase64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replace(/=+$/, '');
}

import { createPrivateKey, createPublicKey, diffieHellman, hkdfSync } from 'node:crypto';
import { bech32 } from '@scure/base';
import type { Identity, Stanza } from 'age-encryption';
import { TAG_BYTES, unsealFileKey } from './file-key.js';

/*
 * The usual identity of age, `AGE-SECRET-KEY-1...`. The library age-encryption has it too, but imports
 * the private key anew for each file. That is most of the time that a small file takes, and a question
 * about the past opens hundreds of them.
 */

const STANZA = 'X25519';
const LABEL = 'age-encryption.org/v1/X25519';
const KEY_BYTES = 32;
const FILE_KEY_BYTES = 16;
/** The DER encoding of a private X25519 key, up to the key's bytes. */
const PKCS8_PREFIX = Buffer.from('302e020100300506032b656e04220420', 'hex');

/** @throws Error if the identity is invalid */
export function x25519Identity(text: string): Identity {
  const { prefix, bytes } = bech32.decodeToBytes(text);
  if (prefix !== 'age-secret-key-' || bytes.length !== KEY_BYTES)
    throw new Error('invalid identity');
  const der = Buffer.concat([PKCS8_PREFIX, bytes]);
  const privateKey = createPrivateKey({ key: der, format: 'der', type: 'pkcs8' });
  const { x = '' } = privateKey.export({ format: 'jwk' });
  const recipient = Buffer.from(x, 'base64url');

  /** Returns null if the stanza is for another recipient. */
  const unwrap = ({ args, body }: Stanza): Uint8Array | null => {
    const share = Buffer.from(args[1] ?? '', 'base64');
    const hasSizes = share.length === KEY_BYTES && body.length === FILE_KEY_BYTES + TAG_BYTES;
    if (args.length !== 2 || !hasSizes) throw new Error('invalid X25519 stanza');
    const jwk = { kty: 'OKP', crv: 'X25519', x: share.toString('base64url') };
    const publicKey = createPublicKey({ key: jwk, format: 'jwk' });
    // OpenSSL refuses a share that makes the secret all zeros, as the format demands.
    const secret = diffieHellman({ privateKey, publicKey });
    const salt = Buffer.concat([share, recipient]);
    return unsealFileKey(new Uint8Array(hkdfSync('sha256', secret, salt, LABEL, KEY_BYTES)), body);
  };
  return {
    unwrapFileKey(stanzas) {
      for (const stanza of stanzas) {
        const fileKey = stanza.args[0] === STANZA ? unwrap(stanza) : null;
        if (fileKey !== null) return fileKey;
      }
      return null;
    },
  };
}

/** The protection of records in TLS 1.3 (RFC 8446, sections 5.2 and 7.3). */

import type { TLSSocket } from 'node:tls';
import { nodeCrypto } from '../../base/platform/node-crypto.js';

/** The type of every encrypted record. The real type is the last byte before the padding. */
export const APPLICATION_DATA_RECORD = 23;
export const TAG_BYTES = 16;
const NONCE_BYTES = 12;

interface Suite {
  readonly hash: 'sha256' | 'sha384';
  readonly cipher: 'aes-128-gcm' | 'aes-256-gcm' | 'chacha20-poly1305';
  readonly keyBytes: number;
}

const SUITES: Readonly<Record<string, Suite>> = {
  TLS_AES_128_GCM_SHA256: { hash: 'sha256', cipher: 'aes-128-gcm', keyBytes: 16 },
  TLS_AES_256_GCM_SHA384: { hash: 'sha384', cipher: 'aes-256-gcm', keyBytes: 32 },
  TLS_CHACHA20_POLY1305_SHA256: { hash: 'sha256', cipher: 'chacha20-poly1305', keyBytes: 32 },
};

/** Returns the arguments of `createCipheriv` or `createDecipheriv` for the record with a number. */
export type RecordKeys = (
  sequence: number,
) => [cipher: 'aes-128-gcm', key: Buffer, nonce: Buffer, options: { authTagLength: number }];

/**
 * Derives keys from a secret. Returns undefined if the connection does not use TLS 1.3.
 * @param line the secret as the event `keylog` reports it, in the NSS key log format
 */
export function recordKeys(socket: TLSSocket, line: string): RecordKeys | undefined {
  const { standardName } = socket.getCipher();
  const suite = Object.hasOwn(SUITES, standardName) ? SUITES[standardName] : undefined;
  if (suite === undefined) return undefined;
  const secret = Buffer.from(line.trim().split(' ')[2] ?? '', 'hex');
  const key = expandLabel(suite.hash, secret, 'key', suite.keyBytes);
  const first = expandLabel(suite.hash, secret, 'iv', NONCE_BYTES);
  return (sequence) => {
    const nonce = Buffer.from(first);
    nonce.writeInt32BE(nonce.readInt32BE(NONCE_BYTES - 4) ^ sequence, NONCE_BYTES - 4);
    // The cast is needed because the types of node:crypto have no common type for these ciphers.
    return [suite.cipher as 'aes-128-gcm', key, nonce, { authTagLength: TAG_BYTES }];
  };
}

/**
 * HKDF-Expand-Label with an empty context (RFC 8446, section 7.1). `length` must not exceed the
 * length of the hash.
 */
function expandLabel(hash: string, secret: Buffer, name: string, length: number): Buffer {
  const label = Buffer.from(`tls13 ${name}`);
  const info = Buffer.from([0, length, label.length, ...label, 0, 1]);
  return nodeCrypto().createHmac(hash, secret).update(info).digest().subarray(0, length);
}

import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import { Secret } from '../../base/secret.js';
import { type Certificate, parseCertificate } from './x509/certificate.js';
import { type PemBlock, pemBlocks, pemText } from './x509/pem.js';
import { type KeyKind, keyObjectOf } from './x509/public-key.js';

/**
 * Parses PEM or DER certificates for display. Does not verify them.
 *
 * @throws Error if one of them is malformed
 */
export function parseCertificates(bytes: Buffer): X509Certificate[] {
  const blocks = pemBlocks(bytes).filter(({ label }) => label === 'CERTIFICATE');
  const isDer = blocks.length === 0 && bytes[0] === 0x30;
  return (isDer ? [bytes] : blocks.map((block) => block.bytes)).map((der) => {
    try {
      return new X509Certificate(der);
    } catch {
      throw new Error('x509: malformed certificate');
    }
  });
}

/**
 * A certificate chain and its key, in a PEM form that OpenSSL accepts. OpenSSL rejects some files
 * that Go accepts.
 */
export interface UsableKeyPair {
  readonly certificate: string;
  readonly key: Secret;
}

/**
 * Loads a certificate and its key by Go's rules, which allow text between the blocks, several
 * certificates, and all usual key formats.
 *
 * @throws Error with Go's text
 */
export function loadKeyPair(certificatePem: Buffer, keyPem: Buffer): UsableKeyPair {
  const chain = certificateBlocks(certificatePem);
  const block = keyBlock(keyPem);
  const leaf = parseCertificate(chain[0].bytes);
  const key = privateKey(block);
  checkMatch(leaf, key);
  return {
    certificate: chain.map(({ bytes }) => pemText('CERTIFICATE', bytes)).join(''),
    key: new Secret(key.export({ type: 'pkcs8', format: 'pem' }).toString()),
  };
}

/**
 * Loads the first private key of a PEM text.
 * @throws Error with Go's text
 */
export function loadPrivateKey(pem: Buffer): KeyObject {
  return privateKey(keyBlock(pem));
}

function certificateBlocks(pem: Buffer): [PemBlock, ...PemBlock[]] {
  const blocks = pemBlocks(pem);
  const [first, ...others] = blocks.filter(({ label }) => label === 'CERTIFICATE');
  if (first !== undefined) return [first, ...others];
  const [only] = blocks;
  if (only === undefined) throw new Error('tls: failed to find any PEM data in certificate input');
  if (blocks.length === 1 && only.label.endsWith('PRIVATE KEY')) {
    throw new Error(
      'tls: failed to find certificate PEM data in certificate input, but did find a private key; PEM inputs may have been switched',
    );
  }
  throw new Error(
    `tls: failed to find "CERTIFICATE" PEM block in certificate input after skipping PEM blocks of the following types: ${labels(blocks)}`,
  );
}

function keyBlock(pem: Buffer): PemBlock {
  const blocks = pemBlocks(pem);
  const found = blocks.find(
    ({ label }) => label === 'PRIVATE KEY' || label.endsWith(' PRIVATE KEY'),
  );
  if (found !== undefined) return found;
  const [only] = blocks;
  if (only === undefined) throw new Error('tls: failed to find any PEM data in key input');
  if (blocks.length === 1 && only.label === 'CERTIFICATE') {
    throw new Error('tls: found a certificate rather than a key in the PEM for the private key');
  }
  throw new Error(
    `tls: failed to find PEM block with type ending in "PRIVATE KEY" in key input after skipping PEM blocks of the following types: ${labels(blocks)}`,
  );
}

function labels(blocks: readonly PemBlock[]): string {
  return `[${blocks.map(({ label }) => label).join(' ')}]`;
}

const KEY_FORMS = ['pkcs1', 'pkcs8', 'sec1'] as const;

/** Tries all key formats, because the format cannot be derived from the PEM label. */
function privateKey({ label, hasHeaders, bytes }: PemBlock): KeyObject {
  for (const type of KEY_FORMS) {
    try {
      return createPrivateKey({ key: bytes, format: 'der', type });
    } catch {
      // Try the next format.
    }
  }
  const isEncrypted = hasHeaders || label.startsWith('ENCRYPTED ');
  throw new Error(
    `tls: failed to parse private key${isEncrypted ? ': it is protected by a passphrase, which has to be removed first (openssl pkey)' : ''}`,
  );
}

const KEY_TYPES: Readonly<Record<KeyKind, string>> = {
  RSA: 'rsa',
  ECDSA: 'ec',
  Ed25519: 'ed25519',
  other: '',
};

function checkMatch({ publicKey }: Certificate, key: KeyObject): void {
  if (publicKey.kind === 'other') throw new Error('tls: unknown public key algorithm');
  if (key.asymmetricKeyType !== KEY_TYPES[publicKey.kind]) {
    throw new Error('tls: private key type does not match public key type');
  }
  if (!createPublicKey(key).equals(keyObjectOf(publicKey))) {
    throw new Error('tls: private key does not match public key');
  }
}

import {
  constants,
  createHash,
  createPrivateKey,
  createPublicKey,
  hkdfSync,
  privateDecrypt,
  publicEncrypt,
  randomBytes,
} from 'node:crypto';
import { ed25519, x25519 } from '@noble/curves/ed25519.js';
import type { Identity, Recipient, Stanza } from 'age-encryption';
import sshpk from 'sshpk';
import { sealFileKey, unpaddedBase64, unsealFileKey } from './file-key.js';

/*
 * Lets users encrypt backups for their SSH keys, as the program `age` does. The library
 * age-encryption does not support these, so this file implements the two kinds of header entry
 * (stanza; see `file-key.ts`) that `age` has for them: `ssh-rsa` and `ssh-ed25519`.
 */

const RSA = 'ssh-rsa';
const ED25519 = 'ssh-ed25519';
const MIN_RSA_BITS = 2048;
const KEY_BYTES = 32;
const OAEP = {
  padding: constants.RSA_PKCS1_OAEP_PADDING,
  oaepHash: 'sha256',
  oaepLabel: Buffer.from(`age-encryption.org/v1/${RSA}`),
};
const ED25519_LABEL = `age-encryption.org/v1/${ED25519}`;

/**
 * Returns the recipient for a line of a `.pub` file.
 * @throws Error if the key is invalid, or of a kind that age does not support
 */
export function sshRecipient(line: string): Recipient {
  const key = supported(parsed(() => sshpk.parseKey(line, 'ssh')));
  if (key.type === 'rsa') {
    const oaep = { ...OAEP, key: createPublicKey(key.toString('pkcs8')) };
    return {
      wrapFileKey: (fileKey) => [{ args: [RSA, tagOf(key)], body: publicEncrypt(oaep, fileKey) }],
    };
  }
  const theirs = ed25519.utils.toMontgomery(partOf(key, 'A'));
  return {
    wrapFileKey(fileKey) {
      const secret = randomBytes(KEY_BYTES);
      const share = x25519.getPublicKey(secret);
      const wrapping = wrappingKey(key, x25519.getSharedSecret(secret, theirs), share, theirs);
      const args = [ED25519, tagOf(key), unpaddedBase64(share)];
      return [{ args, body: sealFileKey(wrapping, fileKey) }];
    },
  };
}

/**
 * Returns the content of a private key file without the protection of its passphrase.
 * @throws Error if the key is invalid or unsupported, or the passphrase is missing or wrong
 */
export function unlockedSshKey(text: string, passphrase: string | undefined): string {
  let key: sshpk.PrivateKey;
  try {
    key = sshpk.parsePrivateKey(text, 'pem');
  } catch (error) {
    if (!(error instanceof sshpk.KeyEncryptedError)) throw new Error(INVALID);
    if (passphrase === undefined) throw new Error('it has a passphrase, and none was given');
    key = parsed(() => sshpk.parsePrivateKey(text, 'pem', { passphrase }), WRONG_PASSPHRASE);
  }
  supported(key.toPublic());
  return key.toString('openssh');
}

/** @param text the result of {@link unlockedSshKey} */
export function sshIdentity(text: string): Identity {
  const secret = sshpk.parsePrivateKey(text, 'pem');
  const key = secret.toPublic();
  const kind = key.type === 'rsa' ? RSA : ED25519;
  const unwrap = ({ args: [, , shareText = ''], body }: Stanza): Uint8Array | null => {
    if (kind === RSA) {
      return privateDecrypt({ ...OAEP, key: createPrivateKey(secret.toString('pkcs8')) }, body);
    }
    const scalar = ed25519.utils.toMontgomerySecret(partOf(secret, 'k'));
    const share = Buffer.from(shareText, 'base64');
    const shared = x25519.getSharedSecret(scalar, share);
    return unsealFileKey(wrappingKey(key, shared, share, x25519.getPublicKey(scalar)), body);
  };
  return {
    unwrapFileKey(stanzas) {
      const own = stanzas.find(({ args }) => args[0] === kind && args[1] === tagOf(key));
      return own === undefined ? null : unwrap(own);
    },
  };
}

/** Returns the line of the `.pub` file for the result of {@link unlockedSshKey}. */
export function sshPublicKey(text: string): string {
  return sshpk.parsePrivateKey(text, 'pem').toPublic().toString('ssh');
}

const INVALID = 'it is not a valid SSH key';
const WRONG_PASSPHRASE = 'the passphrase of the SSH key is wrong';

/** Runs a parser of sshpk, and replaces its error, whose message may quote the secret key. */
function parsed<Key>(parse: () => Key, message = INVALID): Key {
  try {
    return parse();
  } catch {
    throw new Error(message);
  }
}

function supported(key: sshpk.Key): sshpk.Key {
  if (key.type === 'ed25519' || (key.type === 'rsa' && key.size >= MIN_RSA_BITS)) return key;
  throw new Error(`age supports Ed25519 SSH keys, and RSA keys with ${MIN_RSA_BITS} bits or more`);
}

function partOf(key: sshpk.Key | sshpk.PrivateKey, name: string): Buffer {
  return key.parts.find((part) => part.name === name)?.data ?? Buffer.alloc(0);
}

/** Returns the short hash by which an identity finds its stanza. */
function tagOf(key: sshpk.Key): string {
  const hash = createHash('sha256').update(key.toBuffer('rfc4253')).digest();
  return unpaddedBase64(hash.subarray(0, 4));
}

/** Derives the key that encrypts the file key from the result of the X25519 exchange. */
function wrappingKey(
  key: sshpk.Key,
  shared: Uint8Array,
  share: Uint8Array,
  recipient: Uint8Array,
): Uint8Array {
  const derive = (input: Uint8Array, salt: Uint8Array) =>
    new Uint8Array(hkdfSync('sha256', input, salt, ED25519_LABEL, KEY_BYTES));
  const tweak = derive(new Uint8Array(0), key.toBuffer('rfc4253'));
  return derive(x25519.getSharedSecret(tweak, shared), Buffer.concat([share, recipient]));
}

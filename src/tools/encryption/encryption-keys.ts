import type { Identity, Recipient } from 'age-encryption';
import { decodeText, TextError } from '../../base/decode-text.js';
import { errorMessage } from '../../base/errors.js';
import { isSystemError } from '../../base/platform/errno.js';
import { fileErrorText } from '../../base/platform/files/file-error-text.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readWhole } from '../../base/platform/files/whole-file.js';
import { hasPrivateKey } from '../../base/private-keys.js';
import { Secret } from '../../base/secret.js';
import { StoreError } from '../stores/store.js';

/*
 * Reads and checks the keys for encrypted backups from flags, files and the environment. Backups
 * are encrypted in the format of the program `age`. In its terms, a *recipient* is a public key,
 * which encrypts, and an *identity* is the private key that decrypts. A passphrase can take the
 * place of both.
 */

/** Size limit of a key file. Real key files are much smaller. */
const MAX_KEY_FILE_BYTES = 1024 * 1024;
const POST_QUANTUM_RECIPIENT = /^age1(tag)?pq1/;
const NATIVE_IDENTITY = /^AGE-SECRET-KEY-/;
const SSH_IDENTITY = /^-----BEGIN [A-Z ]*PRIVATE KEY-----/;
const SSH_RECIPIENT = /^(ssh|ecdsa|sk)-\S+ /;

/** Who can read a new backup: owners of these age recipients, or anyone with the passphrase. */
export type EncryptionKeys =
  | { readonly recipients: readonly string[] }
  | {
      readonly passphrase: Secret;
      /** The scrypt cost as a base-2 logarithm. Tests use a lower value than the default. */
      readonly workFactor?: number | undefined;
    };

/** The secrets for decrypting a backup. Each of them is tried. */
export interface DecryptionKeys {
  /** age identities (`AGE-SECRET-KEY-1…`), and private SSH keys without a passphrase. */
  readonly identities: readonly Secret[];
  readonly passphrase: Secret | undefined;
  /**
   * The bytes of the passphrase file taken as plain UTF-8, so that a byte order mark, for example,
   * is part of the passphrase. This field is set only if it differs from `passphrase`. etcdkit
   * 0.1.0 read the file in this way, so its backups need this form.
   */
  readonly rawPassphrase?: Secret | undefined;
}

/** A key is missing, wrong or invalid. This says nothing about the state of the backup. */
export class BackupKeyError extends Error {
  override readonly name = 'BackupKeyError';
}

/** The settings from which {@link encryptionKeys} takes the keys. An empty path is not set. */
export interface EncryptionSettings {
  readonly recipients: readonly string[];
  readonly recipientsFile: string;
  readonly passphraseFile: string;
  /** The passphrase from an environment variable. It is used only if no other field is set. */
  readonly passphrase: string | undefined;
  /** Is searched for a misspelt variable, if there is no key. */
  readonly environment?: Readonly<Record<string, string | undefined>>;
}

/**
 * Variables that are meant to encrypt a backup, and do not. `ETCD_BACKUP_PASSWORD` is not among them,
 * because a script may keep its login there.
 */
const MEANT_AS_KEY =
  /^ETCD(?:KIT_(?:BACKUP_PASS|PASSPHRA|(?:BACKUP_)?RECIPIENT)|(?:CTL)?_BACKUP_(?:PASSPHRA|RECIPIENT))/;

/**
 * Returns the keys for new backups; undefined if they are not to be encrypted.
 * @throws BackupKeyError if a recipient is invalid or the settings contradict each other
 * @throws StoreError if a file cannot be read
 */
export async function encryptionKeys(
  fs: Fs,
  settings: EncryptionSettings,
): Promise<EncryptionKeys | undefined> {
  const { recipientsFile, passphraseFile, passphrase } = settings;
  const recipients = [...settings.recipients];
  if (recipientsFile !== '') {
    recipients.push(...keysIn(await readText(fs, recipientsFile), recipientsFile));
  }
  if (recipients.length > 0) {
    if (passphraseFile !== '') {
      throw new BackupKeyError(
        'a backup is encrypted for recipients or with a passphrase, not both',
      );
    }
    await checkRecipients(recipients);
    return { recipients };
  }
  if (passphraseFile !== '') {
    return { passphrase: (await readPassphrase(fs, passphraseFile)).passphrase };
  }
  if (passphrase === '') {
    throw new BackupKeyError(
      'ETCDKIT_BACKUP_PASSPHRASE is empty: set it, or unset it for a backup that is not encrypted',
    );
  }
  if (passphrase !== undefined) return { passphrase: new Secret(passphrase) };
  refuseMisnamedKey(settings.environment ?? {});
  return undefined;
}

/**
 * Call this if no key is given.
 * @throws BackupKeyError if a variable is meant as one
 */
export function refuseMisnamedKey(environment: Readonly<Record<string, string | undefined>>): void {
  const meant = Object.keys(environment).find(
    (name) => MEANT_AS_KEY.test(name) && environment[name],
  );
  if (meant === undefined) return;
  throw new BackupKeyError(
    `${meant} is set, but does not encrypt this backup: use ETCDKIT_BACKUP_PASSPHRASE or a flag for the key, or unset it for a backup that is not encrypted`,
  );
}

export function isSshRecipient(text: string): boolean {
  return SSH_RECIPIENT.test(text);
}

/**
 * Returns a recipient in the form that the age library takes.
 * @internal left out of the published declarations, because users lack the library's types
 */
export async function ageRecipient(text: string): Promise<string | Recipient> {
  return isSshRecipient(text) ? (await import('./ssh-key.js')).sshRecipient(text) : text;
}

/**
 * Returns an identity in the form that the age library takes.
 * @internal left out of the published declarations, because users lack the library's types
 */
export async function ageIdentity(identity: Secret): Promise<string | Identity> {
  const text = identity.reveal();
  if (SSH_IDENTITY.test(text)) return (await import('./ssh-key.js')).sshIdentity(text);
  return text;
}

/** The settings from which {@link decryptionKeys} takes the keys. Empty values are ignored. */
export interface DecryptionSettings {
  readonly identityFile: string | readonly string[];
  readonly passphraseFile: string;
  /** The passphrase from an environment variable. It is used only without a passphrase file. */
  readonly passphrase: string | undefined;
}

/**
 * Returns the keys for reading backups.
 * @throws BackupKeyError if an identity is invalid
 * @throws StoreError if a file cannot be read
 */
export async function decryptionKeys(
  fs: Fs,
  { identityFile, passphraseFile, passphrase }: DecryptionSettings,
): Promise<DecryptionKeys> {
  const phrases =
    passphraseFile === ''
      ? { passphrase: passphrase ? new Secret(passphrase) : undefined }
      : await readPassphrase(fs, passphraseFile);
  const identities: Secret[] = [];
  for (const path of [identityFile].flat()) {
    if (path !== '') identities.push(...(await readIdentities(fs, path, phrases.passphrase)));
  }
  return { identities, ...phrases };
}

/** @param passphrase unlocks an SSH key */
async function readIdentities(
  fs: Fs,
  path: string,
  passphrase: Secret | undefined,
): Promise<readonly Secret[]> {
  const text = await readText(fs, path);
  if (SSH_IDENTITY.test(text.trim())) {
    const { unlockedSshKey } = await import('./ssh-key.js');
    try {
      return [new Secret(unlockedSshKey(text, passphrase?.reveal()))];
    } catch (error) {
      throw new BackupKeyError(`${path}: ${errorMessage(error)}`);
    }
  }
  const { Decrypter } = await import('age-encryption');
  const identities = keysIn(text, path);
  for (const identity of identities) {
    if (SSH_RECIPIENT.test(identity) || identity.startsWith('age1')) {
      throw new BackupKeyError(`${path} has a public key; the private key is needed to decrypt`);
    }
    // The text may be a secret, so the message does not contain it.
    if (!NATIVE_IDENTITY.test(identity)) {
      throw new BackupKeyError(
        `${path} is not an age identity file: one of its keys does not begin with AGE-SECRET-KEY-`,
      );
    }
    try {
      new Decrypter().addIdentity(identity);
    } catch {
      // The library's error is dropped, because it quotes the key.
      throw new BackupKeyError(`${path} has an invalid identity`);
    }
  }
  return identities.map((identity) => new Secret(identity));
}

/** Returns the public key of one of {@link DecryptionKeys.identities}. */
export async function recipientOf(identity: Secret): Promise<string> {
  const text = identity.reveal();
  if (SSH_IDENTITY.test(text)) return (await import('./ssh-key.js')).sshPublicKey(text);
  return (await import('age-encryption')).identityToRecipient(text);
}

async function checkRecipients(recipients: readonly string[]): Promise<void> {
  const { Encrypter } = await import('age-encryption');
  if (recipients.some(hasPrivateKey)) {
    throw new BackupKeyError(
      'a private key is given as a recipient: "age-keygen -y FILE" or "ssh-keygen -y -f FILE" prints its public key',
    );
  }
  for (const recipient of recipients) {
    try {
      new Encrypter().addRecipient(await ageRecipient(recipient));
    } catch (error) {
      const [sshKind] = SSH_RECIPIENT.exec(recipient) ?? [];
      if (sshKind !== undefined) {
        const message = `invalid recipient ${sshKind}...: ${errorMessage(error)}`;
        throw new BackupKeyError(message);
      }
      // Show the text only if it looks like a recipient: it could be a passphrase. The library's
      // error is dropped, because it quotes any text.
      const shown = /^age1[a-z0-9]*$/.test(recipient) ? `invalid recipient ${recipient}: ` : '';
      const message = `${shown}an age recipient starts with age1 and must be copied completely`;
      throw new BackupKeyError(message);
    }
  }
  // age refuses this only when it encrypts, which is after the snapshot has been fetched.
  if (new Set(recipients.map((recipient) => POST_QUANTUM_RECIPIENT.test(recipient))).size > 1) {
    throw new BackupKeyError(
      'post-quantum recipients (age1pq1...) cannot be mixed with others, which would void their protection',
    );
  }
}

/** Returns the keys in an age key file, which has one key per line. `#` starts a comment line. */
function keysIn(text: string, path: string): readonly string[] {
  const lines = text.split('\n').map((line) => line.trim());
  const keys = lines.filter((line) => line !== '' && !line.startsWith('#'));
  if (keys.length === 0) throw new BackupKeyError(`there are no keys in ${path}`);
  return keys;
}

/** Returns the content of a file without the line break at its end. */
async function readPassphrase(
  fs: Fs,
  path: string,
): Promise<{ readonly passphrase: Secret; readonly rawPassphrase?: Secret }> {
  const content = await readBytes(fs, path);
  const rawPassphrase = content.toString().replace(/\r?\n$/, '');
  let passphrase = rawPassphrase;
  try {
    passphrase = decodeText(withByteOrderMark(content)).replace(/\r?\n$/, '');
  } catch (error) {
    // A file of random bytes is no text. It is used in its raw form.
    if (!(error instanceof TextError)) throw error;
  }
  if (passphrase === '') throw new BackupKeyError(`there is no passphrase in ${path}`);
  if (passphrase === rawPassphrase) return { passphrase: new Secret(passphrase) };
  return { passphrase: new Secret(passphrase), rawPassphrase: new Secret(rawPassphrase) };
}

/**
 * Release 0.2.0 took a passphrase file for UTF-16 if every other one of its first four bytes was
 * zero. The backups that it has encrypted need the same passphrase.
 */
function withByteOrderMark(content: Buffer): Buffer {
  const zeros = [...content.subarray(0, 4)].map((byte) => (byte === 0 ? '0' : 'x')).join('');
  if (zeros === 'x0x0') return Buffer.concat([Buffer.of(0xff, 0xfe), content]);
  return zeros === '0x0x' ? Buffer.concat([Buffer.of(0xfe, 0xff), content]) : content;
}

async function readText(fs: Fs, path: string): Promise<string> {
  const content = await readBytes(fs, path);
  try {
    return decodeText(content);
  } catch (error) {
    if (!(error instanceof TextError)) throw error;
    throw new BackupKeyError(`${path}: ${error.message}`, { cause: error });
  }
}

async function readBytes(fs: Fs, path: string): Promise<Buffer> {
  if (hasPrivateKey(path))
    throw new BackupKeyError('a private key is given where the path of a key file belongs');
  try {
    const content = await readWhole(fs, path, MAX_KEY_FILE_BYTES + 1);
    if (content.length <= MAX_KEY_FILE_BYTES) return content;
  } catch (error) {
    if (!isSystemError(error)) throw error;
    throw new StoreError(fileErrorText('open', path, error), error);
  }
  throw new BackupKeyError(`${path} is too large for a key file`);
}

import { isSystemError } from '../platform/errno.js';
import { fileErrorText } from '../platform/file-error-text.js';
import type { Fs } from '../platform/fs.js';
import { StoreError } from './store.js';

/** Size limit of a key file. Real key files are much smaller. */
const MAX_KEY_FILE_BYTES = 1024 * 1024;
const NATIVE_IDENTITY = /^AGE-SECRET-KEY-/;

/** Who can read a new backup: owners of these age recipients, or anyone with the passphrase. */
export type EncryptionKeys =
  | { readonly recipients: readonly string[] }
  | {
      readonly passphrase: string;
      /** The scrypt cost as a base-2 logarithm. Tests use a lower value than the default. */
      readonly workFactor?: number | undefined;
    };

/** The secrets for decrypting a backup. Each of them is tried. */
export interface DecryptionKeys {
  /** age identities: `AGE-SECRET-KEY-1…`. */
  readonly identities: readonly string[];
  readonly passphrase: string | undefined;
}

/** A key is missing, wrong or invalid. This says nothing about the state of the backup. */
export class BackupKeyError extends Error {
  override readonly name = 'BackupKeyError';
}

/** The settings from which {@link encryptionKeys} takes the keys. Empty values are ignored. */
export interface EncryptionSettings {
  readonly recipients: readonly string[];
  readonly recipientsFile: string;
  readonly passphraseFile: string;
  /** The passphrase from an environment variable. It is used only if no other field is set. */
  readonly passphrase: string | undefined;
}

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
  if (recipientsFile !== '') recipients.push(...(await readKeys(fs, recipientsFile)));
  if (recipients.length > 0) {
    if (passphraseFile !== '') {
      throw new BackupKeyError(
        'a backup is encrypted for recipients or with a passphrase, not both',
      );
    }
    await checkRecipients(recipients);
    return { recipients };
  }
  if (passphraseFile !== '') return { passphrase: await readPassphrase(fs, passphraseFile) };
  return passphrase === undefined || passphrase === '' ? undefined : { passphrase };
}

/** The settings from which {@link decryptionKeys} takes the keys. Empty values are ignored. */
export interface DecryptionSettings {
  readonly identityFile: string;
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
  return {
    identities: identityFile === '' ? [] : await readIdentities(fs, identityFile),
    passphrase:
      passphraseFile === '' ? passphrase || undefined : await readPassphrase(fs, passphraseFile),
  };
}

async function readIdentities(fs: Fs, path: string): Promise<readonly string[]> {
  const { Decrypter } = await import('age-encryption');
  const identities = await readKeys(fs, path);
  for (const identity of identities) {
    // The text may be a secret, so the message does not contain it.
    if (!NATIVE_IDENTITY.test(identity)) {
      throw new BackupKeyError(
        `${path} is no identity file of age: one of its keys does not begin with AGE-SECRET-KEY-`,
      );
    }
    try {
      new Decrypter().addIdentity(identity);
    } catch (error) {
      throw new BackupKeyError(`${path} has an invalid identity`, { cause: error });
    }
  }
  return identities;
}

async function checkRecipients(recipients: readonly string[]): Promise<void> {
  const { Encrypter } = await import('age-encryption');
  for (const recipient of recipients) {
    try {
      new Encrypter().addRecipient(recipient);
    } catch (error) {
      // Show the text only if it looks like a recipient: it could be a secret identity passed by
      // mistake.
      const shown = recipient.startsWith('age1') ? `invalid recipient ${recipient}: ` : '';
      const message = `${shown}a recipient of age starts with age1 and must be copied completely`;
      throw new BackupKeyError(message, { cause: error });
    }
  }
}

/** Returns the keys in an age key file, which has one key per line. `#` starts a comment line. */
async function readKeys(fs: Fs, path: string): Promise<readonly string[]> {
  const lines = (await readText(fs, path)).split('\n').map((line) => line.trim());
  const keys = lines.filter((line) => line !== '' && !line.startsWith('#'));
  if (keys.length === 0) throw new BackupKeyError(`there are no keys in ${path}`);
  return keys;
}

/** Returns the content of a file without the line break at its end. */
async function readPassphrase(fs: Fs, path: string): Promise<string> {
  const passphrase = (await readText(fs, path)).replace(/\r?\n$/, '');
  if (passphrase === '') throw new BackupKeyError(`there is no passphrase in ${path}`);
  return passphrase;
}

async function readText(fs: Fs, path: string): Promise<string> {
  try {
    const file = await fs.open(path, { read: true });
    try {
      const content = await file.read(0, MAX_KEY_FILE_BYTES + 1);
      if (content.length <= MAX_KEY_FILE_BYTES) return content.toString();
    } finally {
      await file.close();
    }
  } catch (error) {
    if (!isSystemError(error)) throw error;
    throw new StoreError(fileErrorText('open', path, error), error);
  }
  throw new BackupKeyError(`${path} is too large for a file with keys`);
}

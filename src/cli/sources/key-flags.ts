/**
 * The flags that name the keys with which backups are encrypted and decrypted (recipients and
 * identities of the file encryption format `age`, or a passphrase), and the functions that load
 * those keys. "Key" in this file never means a key of etcd.
 */

import { boolFlag, type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import type { Fs } from '../../base/platform/files/fs.js';
import type { DecryptionKeys, EncryptionKeys } from '../../tools/encryption/encryption-keys.js';
import { badArguments } from '../exit.js';
import type { Terminal } from '../terminal/terminal.js';

const PASSPHRASE_VARIABLE = 'ETCDKIT_BACKUP_PASSPHRASE';

/** Flags of the commands that encrypt backups. */
export const ENCRYPTION_FLAGS = {
  recipient: valueFlag(
    'strings',
    '',
    'encrypt the backup for this age recipient (age1..., or a public SSH key); can be repeated',
  ),
  'recipients-file': valueFlag(
    'string',
    '',
    'encrypt the backup for the age recipients in this file, one on each line',
    { ifRepeated: 'refuse' },
  ),
  'passphrase-file': valueFlag(
    'string',
    '',
    `encrypt the backup with the passphrase in this file (default: the environment variable ${PASSPHRASE_VARIABLE})`,
    { ifRepeated: 'refuse' },
  ),
  'without-encryption': boolFlag(
    'store the backup in plain text, although the latest one in the store is encrypted, or the context or the environment has a key',
  ),
};

/** Flags of the commands that read backups. */
export const DECRYPTION_FLAGS = {
  identity: valueFlag(
    // A path may have a comma, so a value is not split.
    { kind: 'strings', repeats: true, read: (path) => (path === '' ? [] : [path]) },
    '',
    'file with the age identity or private SSH key for which the backup is encrypted; can be repeated',
    { mayBeEmpty: false },
  ),
  'passphrase-file': valueFlag(
    'string',
    '',
    `file with the passphrase of the backup (default: the environment variable ${PASSPHRASE_VARIABLE})`,
    { mayBeEmpty: false, ifRepeated: 'refuse' },
  ),
};

/**
 * Returns the encryption keys for a new backup; undefined if it is not to be encrypted.
 * @throws CommandFailure for invalid keys; StoreError if a file cannot be read
 */
export async function encryptionKeysOf(
  flags: FlagValues<typeof ENCRYPTION_FLAGS>,
  terminal: Terminal,
): Promise<EncryptionKeys | undefined> {
  if (flags['without-encryption']) {
    const names = ['recipient', 'recipients-file', 'passphrase-file'] as const;
    const given = names.find((name) => flags[name].length > 0);
    if (given === undefined) return undefined;
    throw badArguments(`--without-encryption cannot be used with --${given}`);
  }
  return checked(({ encryptionKeys }, fs) =>
    encryptionKeys(fs, {
      recipients: flags.recipient,
      recipientsFile: flags['recipients-file'],
      environment: terminal.environment,
      passphraseFile: flags['passphrase-file'],
      passphrase: terminal.environment[PASSPHRASE_VARIABLE],
    }),
  );
}

/**
 * Returns the decryption keys for reading backups.
 * @throws CommandFailure for invalid keys; StoreError if a file cannot be read
 */
export function decryptionKeysOf(
  flags: FlagValues<typeof DECRYPTION_FLAGS>,
  terminal: Terminal,
): Promise<DecryptionKeys> {
  return checked(({ decryptionKeys }, fs) =>
    decryptionKeys(fs, {
      identityFile: flags.identity,
      passphraseFile: flags['passphrase-file'],
      passphrase: terminal.environment[PASSPHRASE_VARIABLE],
    }),
  );
}

type KeyModule = typeof import('../../tools/encryption/encryption-keys.js');

/**
 * Loads the code for encryption keys and calls `read` with it. An invalid key is reported as a
 * wrong argument.
 */
async function checked<T>(read: (keys: KeyModule, fs: Fs) => Promise<T>): Promise<T> {
  const keys = await import('../../tools/encryption/encryption-keys.js');
  // Loaded only here, because `get` imports this file for its flags, and must start quickly.
  const { nodeFs } = await import('../../base/platform/files/node-fs.js');
  try {
    return await read(keys, nodeFs);
  } catch (error) {
    if (!(error instanceof keys.BackupKeyError)) throw error;
    throw badArguments(error.message, { cause: error });
  }
}

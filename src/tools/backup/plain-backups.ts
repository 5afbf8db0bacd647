import type { Clock } from '../../base/platform/time/clock.js';
import { ToolError } from '../../base/tool-error.js';
import type { EncryptionKeys } from '../encryption/encryption-keys.js';
import { type BackupStore, type StoredFile, StoreError } from '../stores/store.js';
import { isInFuture } from './backup-order.js';
import { readManifest } from './catalog.js';
import { isFromRelease02OrEarlier, ManifestError } from './manifest.js';
import { millisOfName, NAME_TIME } from './segments/segment.js';

/*
 * Keeps unencrypted data out of a store of encrypted backups, where it usually means that a flag was
 * lost. The latest backup decides, so one that is unencrypted on purpose turns the store back. The
 * names of files suffice: a manifest may be damaged, or withheld from a job that only writes.
 */

/** A file with data of a backup: its snapshot, its changes or a node's files. */
const DATA_FILE = new RegExp(`^(${NAME_TIME})\\..*\\.(?:gz|zst|age)$`);
/** A snapshot that a script has encrypted, as `backup run --to -` does. Its name tells no date. */
const LOOSE_SNAPSHOT = /\.db(?:\.gz|\.zst)?\.age$/;

/** How a writer wants its backups to be protected. */
export interface Protection {
  readonly keys?: EncryptionKeys | undefined;
  /** Whether the user has asked for unencrypted backups, and has not just given no keys. */
  readonly withoutEncryption?: boolean | undefined;
}

/** A writer has no keys, but its store is encrypted. A retry does not help. */
export class MissingEncryptionError extends ToolError {
  override readonly name = 'MissingEncryptionError';

  constructor(file: string) {
    super('invalid-argument', `no encryption key is given, but the store is encrypted: ${file}`, {
      hint: 'add --recipient, --recipients-file or --passphrase-file, as for the earlier backups\n--without-encryption stores all keys and Secrets in plain text',
    });
  }
}

/**
 * @param files the listing of the store
 * @throws MissingEncryptionError
 */
export async function requireEncryption(
  writer: Protection & { readonly store: BackupStore },
  files: readonly StoredFile[],
  clock: Clock,
): Promise<void> {
  if (writer.keys !== undefined || writer.withoutEncryption) return;
  const data = files.flatMap(({ name }) => {
    const backup = DATA_FILE.exec(name)?.[1];
    return backup === undefined ? [] : [{ name, backup, millis: millisOfName(backup) }];
  });
  // A date in the future is from a wrong clock, there or here, so either may be the latest backup.
  const latest = [
    data.at(-1),
    data.findLast(({ millis }) => !isInFuture(millis, clock.wallMillis())),
  ];
  const encrypted =
    data.length === 0
      ? files.find(({ name }) => LOOSE_SNAPSHOT.test(name))
      : latest.find((file) => file?.name.endsWith('.age'));
  if (encrypted !== undefined)
    throw new MissingEncryptionError(writer.store.locate(encrypted.name));
  const [earlier, last] = [data.findLast(({ name }) => name.endsWith('.age')), data.at(-1)];
  if (earlier && last && (await mayBeAccident(writer.store, last.backup)))
    throw new MissingEncryptionError(writer.store.locate(earlier.name));
}

/** Up to 0.2.0, an unencrypted backup joined encrypted ones without anybody asking for it. */
async function mayBeAccident(store: BackupStore, backup: string): Promise<boolean> {
  try {
    return isFromRelease02OrEarlier(await readManifest(store, backup));
  } catch (error) {
    if (error instanceof ManifestError || error instanceof StoreError) return false;
    throw error;
  }
}

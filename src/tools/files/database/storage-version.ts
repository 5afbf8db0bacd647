import { isAtLeast, parseRelease, shortVersion } from '../../../base/release.js';
import { META } from '../../../storage/mvcc/meta-rows.js';
import type { Database } from '../../../storage/offline/database.js';
import { openMeta } from '../../../storage/offline/meta-reader.js';

/**
 * Thrown if no etcd release up to 3.7 knows the stored version. The message is the same as in etcd.
 */
export class UnknownStorageVersionError extends Error {
  override readonly name = 'UnknownStorageVersionError';
  /** The stored text. */
  readonly stored: string;

  constructor(stored: string) {
    super(`version "${stored}" is not supported`);
    this.stored = stored;
  }

  /** Whether a later release may have stored the text. Any other text is damage. */
  get isOfLaterRelease(): boolean {
    return isSchemaVersion(this.stored) && isAtLeast(this.stored, '3.8');
  }
}

/** The oldest version that can be recognized. */
const OLDEST_STORAGE_VERSION = '3.5';

/**
 * Returns the schema version of a database, such as `3.6`. Returns undefined if neither a version
 * nor a term is stored. In that case the data was written by etcd 3.4, or by a later release that
 * has not saved an applied entry yet.
 * @throws UnknownStorageVersionError
 */
export async function storageVersionOf(database: Database): Promise<string | undefined> {
  const meta = await openMeta(database);
  const stored = await meta.bytes(META.storageVersion);
  if (stored === undefined) {
    const term = await meta.bytes(META.term);
    const hasTerm = term?.some((byte) => byte !== 0) === true;
    return hasTerm ? OLDEST_STORAGE_VERSION : undefined;
  }
  const text = stored.toString('latin1');
  const version = shortVersion(text);
  if (!isSchemaVersion(text) || !isKnownStorageVersion(version)) {
    throw new UnknownStorageVersionError(text);
  }
  return version;
}

/** Whether a text has three numbers, and no suffix. */
function isSchemaVersion(text: string): boolean {
  return text === `${shortVersion(text)}.${parseRelease(text)?.patch}`;
}

/** Returns whether this version can be the source or the target of a migration. */
export function isKnownStorageVersion(version: string): boolean {
  return ['3.5', '3.6', '3.7'].includes(version);
}

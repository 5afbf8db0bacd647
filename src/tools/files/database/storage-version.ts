import { type Database, findBucket } from '../../../storage/offline/database.js';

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
    const [major = 0, minor = 0] =
      /^(\d+)\.(\d+)\.\d+$/.exec(this.stored)?.slice(1).map(Number) ?? [];
    return major > 3 || (major === 3 && minor > 7);
  }
}

/** The oldest version that can be recognized. */
const OLDEST_STORAGE_VERSION = '3.5';
export const STORAGE_VERSION_KEY = Buffer.from('storageVersion');
const TERM_KEY = Buffer.from('term');

/**
 * Returns the schema version of a database, such as `3.6`. Returns undefined if neither a version
 * nor a term is stored. In that case the data was written by etcd 3.4, or by a later release that
 * has not saved an applied entry yet.
 * @throws UnknownStorageVersionError
 */
export async function storageVersionOf(database: Database): Promise<string | undefined> {
  const meta = await findBucket(database, 'meta');
  const stored = await meta?.get(STORAGE_VERSION_KEY);
  if (stored === undefined) {
    const term = await meta?.get(TERM_KEY);
    const hasTerm = term?.some((byte) => byte !== 0) === true;
    return hasTerm ? OLDEST_STORAGE_VERSION : undefined;
  }
  const text = stored.toString('latin1');
  const version = /^(\d+\.\d+)\.\d+$/.exec(text)?.[1];
  if (version === undefined || !isKnownStorageVersion(version)) {
    throw new UnknownStorageVersionError(text);
  }
  return version;
}

/** Returns whether this version can be the source or the target of a migration. */
export function isKnownStorageVersion(version: string): boolean {
  return ['3.5', '3.6', '3.7'].includes(version);
}

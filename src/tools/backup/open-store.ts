import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { decodeText, TextError } from '../../base/decode-text.js';
import { isErrno } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { nodeEnvironment } from '../../base/platform/process/node-environment.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { ABANDONED_MILLIS } from './claims.js';
import { DirectoryStore } from './directory-store.js';
import { type BackupStore, StoreLocationError } from './store.js';

const URL_SCHEME = /^[a-z][a-z0-9+.-]*:\/\//i;
const S3_URL = /^s3:\/\//i;

/**
 * Returns the store at a location: a directory, or `s3://BUCKET/PREFIX?OPTION=VALUE&...`.
 * @throws StoreLocationError if the location is invalid; StoreError if there are no credentials
 */
export async function openStore(location: string): Promise<BackupStore> {
  if (isBucket(location)) return openBucket(location);
  if (isUrl(location)) {
    const message = `backups are kept in a directory or at s3://BUCKET/PREFIX, not at ${location.replace(/\/\/.*@/, '//***@')}`;
    throw new StoreLocationError(message);
  }
  return new DirectoryStore({ fs: nodeFs, clock: nodeClock, random: nodeRandom, path: location });
}

export function isUrl(location: string): boolean {
  return URL_SCHEME.test(location);
}

export function isBucket(location: string): boolean {
  return S3_URL.test(location);
}

/** Matches the name of a snapshot in the temporary directory. `SnapshotFile` adds the `.part`. */
const LOCAL_SNAPSHOT = /^etcdkit-backup-snapshot-[0-9a-f]{16}\.part$/;

/**
 * Returns the path of a new temporary file for the snapshot from which a backup is made. This file
 * is never encrypted. For an encrypted backup it is therefore kept on this machine and outside the
 * store, which others may be able to read. Also removes the snapshots that killed processes left on
 * this machine.
 */
export async function snapshotPath(store: BackupStore, isEncrypted: boolean): Promise<string> {
  const directory = tmpdir();
  for (const name of await nodeFs.readDirectory(directory).catch((): string[] => [])) {
    if (!LOCAL_SNAPSHOT.test(name)) continue;
    const path = join(directory, name);
    const now = nodeClock.wallMillis();
    const changed = (await nodeFs.changedMillis?.(path)) ?? now;
    // Ignore a failure: the snapshots of other users cannot be removed.
    if (now - changed > ABANDONED_MILLIS) await nodeFs.remove(path).catch(() => {});
  }
  if (!isEncrypted) return store.temporaryPath('snapshot');
  return join(directory, `etcdkit-backup-snapshot-${nodeRandom.bytes(8).toString('hex')}`);
}

/** Opens a bucket. The code for buckets is loaded only when it is needed. */
async function openBucket(location: string): Promise<BackupStore> {
  const { openS3Store } = await import('./s3/open-s3-store.js');
  return openS3Store(location, {
    environment: nodeEnvironment,
    homeDirectory: homedir(),
    temporaryDirectory: tmpdir(),
    readText,
    clock: nodeClock,
    random: nodeRandom,
  });
}

async function readText(path: string): Promise<string | undefined> {
  try {
    const file = await nodeFs.open(path, { read: true });
    try {
      return textOf(await file.read(0, await file.size()));
    } finally {
      await file.close();
    }
  } catch (error) {
    if (isErrno(error, 'ENOENT', 'ENOTDIR')) return undefined;
    throw error;
  }
}

/** An AWS file may have comments in an older encoding. The settings themselves are ASCII. */
function textOf(bytes: Buffer): string {
  try {
    return decodeText(bytes);
  } catch (error) {
    if (!(error instanceof TextError) || bytes.includes(0)) throw error;
    return bytes.toString();
  }
}

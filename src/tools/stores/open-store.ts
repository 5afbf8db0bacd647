import { homedir } from 'node:os';
import { decodeText, TextError } from '../../base/decode-text.js';
import { listText } from '../../base/list-text.js';
import { isErrno } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { readBytes } from '../../base/platform/files/whole-file.js';
import { nodeEnvironment } from '../../base/platform/process/node-environment.js';
import { nodeRandom } from '../../base/platform/random/node-random.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { shownLocation } from '../../base/url-secrets.js';
import { looksRemote, requireLocalPath } from '../files/remote-spelling.js';
import { AZURE_KIND } from './azure/azure-kind.js';
import { trustedAuthorities } from './bucket/authorities.js';
import type { BucketOptions } from './bucket/bucket.js';
import { type BucketKind, urlFormOf } from './bucket/bucket-kind.js';
import { DirectoryStore } from './directory-store.js';
import { GOOGLE_KIND } from './google/google-kind.js';
import { remoteAdvice } from './remote-advice.js';
import { S3_KIND } from './s3/s3-kind.js';
import { type BackupStore, StoreLocationError } from './store.js';

/*
 * Turns a location that the user gives into a `BackupStore`, and supplies it with the real file
 * system, clock and environment.
 */

const URL_SCHEME = /^[a-z][a-z0-9+.-]*:\/\//i;

type OpenBucket = (location: string, options: BucketOptions) => Promise<BackupStore>;

interface Cloud extends BucketKind {
  /** Loads the cloud's parser and requests, which only its own URLs need. */
  readonly load: () => Promise<OpenBucket>;
}

const CLOUDS: readonly Cloud[] = [
  { ...S3_KIND, load: async () => (await import('./s3/open-s3-store.js')).openS3Store },
  {
    ...AZURE_KIND,
    load: async () => (await import('./azure/open-azure-store.js')).openAzureStore,
  },
  {
    ...GOOGLE_KIND,
    load: async () => (await import('./google/open-google-store.js')).openGoogleStore,
  },
];

/**
 * Returns the store at a location: a directory, or `SCHEME://BUCKET/PREFIX?OPTION=VALUE&...`.
 * @throws StoreLocationError or ToolError if the location is invalid
 * @throws StoreError if there are no credentials
 */
export async function openStore(location: string): Promise<BackupStore> {
  const cloud = cloudOf(location);
  if (cloud !== undefined) {
    const open = await cloud.load();
    const options = bucketOptions();
    return open(location, { ...options, ca: await trustedAuthorities(cloud, options) });
  }
  if (isUrl(location)) {
    const known = listText(CLOUDS.map(urlFormOf), 'or');
    const message = `backups are kept in a directory or at ${known}, not at ${shownLocation(location)}`;
    throw new StoreLocationError(message);
  }
  // A directory with the look of a remote one can be read if it exists.
  if (looksRemote(location) && (await nodeFs.stat(location)) === undefined)
    await requireLocalPath(location, remoteAdvice(location));
  return new DirectoryStore({ fs: nodeFs, clock: nodeClock, path: location });
}

/** Like {@link openStore}, for a caller that adds or removes backups. */
export async function openStoreForWriting(location: string): Promise<BackupStore> {
  if (!isUrl(location)) await requireLocalPath(location, remoteAdvice(location));
  return openStore(location);
}

export function isUrl(location: string): boolean {
  return URL_SCHEME.test(location);
}

export function isBucket(location: string): boolean {
  return cloudOf(location) !== undefined;
}

function cloudOf(location: string): Cloud | undefined {
  return CLOUDS.find(({ scheme }) => location.toLowerCase().startsWith(`${scheme}://`));
}

/**
 * The warnings that were already given. The set needs no size limit, because the warnings are about
 * settings of this process, and so are few.
 */
const given = new Set<string>();

function warnOnce(warning: string): void {
  if (!given.has(warning)) process.emitWarning(warning);
  given.add(warning);
}

function bucketOptions(): BucketOptions {
  return {
    environment: nodeEnvironment,
    homeDirectory: homedir(),
    readText,
    onWarning: warnOnce,
    clock: nodeClock,
    random: nodeRandom,
  };
}

async function readText(path: string): Promise<string | undefined> {
  try {
    return textOf(await readBytes(nodeFs, path));
  } catch (error) {
    if (isErrno(error, 'ENOENT', 'ENOTDIR')) return undefined;
    throw error;
  }
}

/**
 * Decodes a file of cloud settings. An AWS file may have comments in an older encoding than UTF-8.
 * That is tolerated, because the settings themselves are ASCII.
 */
function textOf(bytes: Buffer): string {
  try {
    return decodeText(bytes);
  } catch (error) {
    if (!(error instanceof TextError) || bytes.includes(0)) throw error;
    return bytes.toString();
  }
}

import { basename, dirname, resolve, sep } from 'node:path';
import { unescape as percentDecoded } from 'node:querystring';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { realPathOf } from '../../base/platform/files/ownership.js';
import { isBackupName } from './file-names.js';
import { isBucket, openStore } from './open-store.js';

/** Splits the URL of a bucket into a prefix, the name behind it, and the options. */
const NAME_IN_BUCKET = /^(\w+:\/\/[^/?]+\/(?:[^?]*\/)?)([^/?]+)(\?.*)?$/i;

/** A file, and the location of its store. */
export interface FileLocation {
  readonly parent: string;
  readonly file: string;
}

/** Returns the object that the URL of a bucket names, unless the URL ends with a slash. */
export function objectAt(location: string): FileLocation | undefined {
  const [, parent = '', name, options = ''] = NAME_IN_BUCKET.exec(location) ?? [];
  return name === undefined ? undefined : { parent: parent + options, file: percentDecoded(name) };
}

/** Returns `STORE/NAME`. In the URL of a bucket, the name comes before the options. */
export function locationIn(store: string, name: string): string {
  if (!isBucket(store)) return store.endsWith(sep) ? store + name : store + sep + name;
  return store.replace(/\/?(\?.*)?$/s, (_end, options = '') => `/${name}${options}`);
}

/**
 * Splits `STORE/NAME`, where NAME is as `backup list` prints it. Returns undefined for any other
 * location, also for a directory or prefix that exists and just has such a name.
 */
export async function splitBackupName(
  location: string,
): Promise<{ readonly store: string; readonly name: string } | undefined> {
  const place = isBucket(location)
    ? objectAt(location)
    : { parent: dirname(location), file: basename(location) };
  if (place === undefined || !isBackupName(place.file)) return undefined;
  const exists = isBucket(location)
    ? (await (await openStore(location)).list()).length > 0
    : (await nodeFs.stat(location)) !== undefined;
  return exists ? undefined : { store: place.parent, name: place.file };
}

/** Whether a location is one of some stores, however each is spelled. */
export async function isAmongStores(location: string, stores: readonly string[]): Promise<boolean> {
  const [place, ...known] = await Promise.all([location, ...stores].map(placeOf));
  return known.some((each) => each === place);
}

/** Returns the same text for all spellings of a location that can be examined. */
async function placeOf(location: string): Promise<string> {
  if (isBucket(location)) return location.replace(/\/*(\?.*)?$/s, '');
  return realPathOf(resolve(location)).catch(() => resolve(location));
}

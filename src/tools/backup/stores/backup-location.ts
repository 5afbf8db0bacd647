import { basename, dirname, sep } from 'node:path';
import { unescape as percentDecoded } from 'node:querystring';
import { quoteGo } from '../../../base/go-format.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { ToolError } from '../../../base/tool-error.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { backupOf, isBackupName } from '../../stores/file-names.js';
import { isBucket, isUrl, openStore } from '../../stores/open-store.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import type { CatalogOptions } from '../catalog.js';
import { withoutDoubtful } from '../doubt.js';
import { type Inventory, readInventory } from '../inventory.js';
import { type Manifest, ManifestError } from '../manifest.js';
import type { Chain } from '../segments/chain.js';
import { requireTagged } from '../tags.js';
import { clustersOf } from '../timelines/clusters.js';

/*
 * Works out what the user means by the location given to `backup restore`, `backup verify` or
 * `--from`. It may be a whole store (a directory, or a prefix in a bucket), the name or file of one
 * backup in a store, or a snapshot that another tool has made, which has no manifest.
 */

/** Splits the URL of a bucket into a prefix, the name behind it, and the options. */
const NAME_IN_BUCKET = /^(\w+:\/\/[^/?]+\/(?:[^?]*\/)?)([^/?]+)(\?.*)?$/i;
/** In a bucket, a name with one of these extensions is a file. Any other name may be a prefix. */
const FILE_EXTENSION = /\.(?:db|gz|zst|age|json)$/i;
/** Number of files that the message about a place without backups names. */
const SHOWN_FILES = 3;

/** A backup that the user selects, either directly or by naming its store. */
export interface BackupTarget {
  readonly store: BackupStore;
  /** The name of the backup, or of a file without a manifest. */
  readonly name: string;
  readonly file: string;
  /** The manifest, or why it cannot be used; undefined if the snapshot has no manifest. */
  readonly manifest: Manifest | ManifestError | undefined;
  /**
   * True if the user names this backup directly, not just its store, and the backup has a
   * manifest.
   */
  readonly isNamed?: boolean | undefined;
  /** The inventory of the whole store; undefined if the snapshot has no manifest. */
  readonly inventory?: Inventory | undefined;
}

/**
 * Returns the backups in a store, oldest first. If the location is a file, returns only the backup
 * that the file belongs to.
 * @throws ToolError if there are no backups; StoreError
 */
export async function backupTargets(
  location: string,
  index?: CatalogOptions['index'],
): Promise<readonly BackupTarget[]> {
  const object = isBucket(location) ? objectAt(location) : undefined;
  const file = isBucket(location) ? undefined : await fileAt(location);
  if (file !== undefined) return [await fileTarget(file, index)];
  if (object !== undefined && FILE_EXTENSION.test(object.file))
    return [await fileTarget(object, index)];
  const named = await backupNamedBy(location, index);
  if (named !== undefined) return [named];
  const store = await openStore(location);
  const inventory = await readInventory(store, { index }).catch(async (error: unknown) => {
    // The listing has failed. The location may still name a single object, and the credentials may
    // allow reading that object but not listing the bucket.
    const mayBeObject = object !== undefined && error instanceof StoreError;
    if (mayBeObject && (await isReadable(object).catch(() => false))) return undefined;
    throw error;
  });
  if (inventory?.entries.length) {
    return inventory.entries.map((entry) => ({ ...entry, store, inventory }));
  }
  if (object !== undefined && (inventory === undefined || (await isReadable(object)))) {
    return [await fileTarget(object, index)];
  }
  const others = (await store.list()).slice(-SHOWN_FILES).map(({ name }) => quoteGo(name));
  const hint = `to read the snapshot of another tool, name its file; among the files are ${others.join(', ')}`;
  const message = `there are no backups in ${withoutUrlSecrets(location)}`;
  throw new ToolError('failed', message, others.length === 0 ? {} : { hint });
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

async function backupNamedBy(
  location: string,
  index: CatalogOptions['index'],
): Promise<BackupTarget | undefined> {
  const named = await splitBackupName(location);
  if (named === undefined) return undefined;
  const store = await openStore(named.store);
  const file = (await store.list()).find(({ name }) => backupOf(name) === named.name);
  return file && fileTarget({ parent: named.store, file: file.name }, index);
}

/**
 * Returns the location of the latest backup with a tag.
 * @throws ToolError if there is none, or it is uncertain which one is meant; StoreError
 */
export async function taggedLocation(
  location: string,
  tag: string,
  onWarning: (warning: string) => void,
): Promise<string> {
  const { chains, entries } = await readInventory(await openStore(location));
  const tagged = requireTagged(chains, tag);
  if (clustersOf(chains).filter((own) => tagged.some((chain) => own.includes(chain))).length > 1) {
    const hint = 'give the name of the backup instead, which "backup list" shows';
    throw new ToolError('failed', `backups of several clusters have the tag ${tag}`, { hint });
  }
  const { name } = (withoutDoubtful(tagged).at(-1) ?? (tagged.at(-1) as Chain)).manifest;
  const unknown = entries.findLast((entry) => entry.manifest instanceof Error && entry.name > name);
  if (unknown !== undefined) {
    onWarning(
      `the later backup ${unknown.name} may have this tag too, but its manifest cannot be read`,
    );
  }
  return locationIn(location, name);
}

/** A file, and the location of its store. */
interface FileLocation {
  readonly parent: string;
  readonly file: string;
}

/** Returns the object that the URL of a bucket names, unless the URL ends with a slash. */
function objectAt(location: string): FileLocation | undefined {
  const [, parent = '', name, options = ''] = NAME_IN_BUCKET.exec(location) ?? [];
  return name === undefined ? undefined : { parent: parent + options, file: percentDecoded(name) };
}

/** @throws StoreError, unless the object is just missing */
async function isReadable({ parent, file }: FileLocation): Promise<boolean> {
  try {
    for await (const _chunk of (await openStore(parent)).read(file)) break;
    return true;
  } catch (error) {
    if (error instanceof StoreError && error.isMissing) return false;
    throw error;
  }
}

/** Returns undefined if the location names a store rather than a file. */
async function fileAt(location: string): Promise<FileLocation | undefined> {
  const stat = isUrl(location) ? undefined : await nodeFs.stat(location);
  if (stat === undefined || stat.isDirectory) return undefined;
  return { parent: dirname(location), file: basename(location) };
}

async function fileTarget(
  { parent, file }: FileLocation,
  index: CatalogOptions['index'],
): Promise<BackupTarget> {
  const store = await openStore(parent);
  const name = backupOf(file);
  if (name === undefined) return { store, name: file, file, manifest: undefined };
  const inventory = await readInventory(store, { index });
  const entry = inventory.entries.find((each) => each.name === name);
  if (
    entry === undefined ||
    (entry.manifest instanceof ManifestError && entry.manifest.isMissing)
  ) {
    return { store, name, file, manifest: undefined };
  }
  return { ...entry, store, inventory, isNamed: true };
}

import { basename, dirname } from 'node:path';
import { quoteGo } from '../../../base/go-format.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { requireNoShortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { withoutUrlSecrets } from '../../../base/url-secrets.js';
import { backupOf } from '../../stores/file-names.js';
import { type FileLocation, objectAt, splitBackupName } from '../../stores/locations.js';
import { isBucket, isUrl, openStore } from '../../stores/open-store.js';
import { isSnapshotFolder } from '../../stores/snapshot-files.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import type { CatalogOptions } from '../catalog.js';
import type { FolderSettings } from '../folders/snapshot-folder.js';
import { type Inventory, readInventory } from '../inventory.js';
import { type Manifest, ManifestError } from '../manifest.js';
import { unreadDeltas } from '../unpacking/gardener-files.js';

/*
 * Works out what the user means by the location given to `backup restore`, `backup verify` or
 * `--from`. It may be a whole store (a directory, or a prefix in a bucket), the name or file of one
 * backup in a store, a snapshot that another tool has made, which has no manifest, or a folder of those.
 */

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
  settings: FolderSettings = {},
  index?: CatalogOptions['index'],
): Promise<readonly BackupTarget[]> {
  const object = isBucket(location) ? objectAt(location) : undefined;
  const file = isBucket(location) ? undefined : await fileAt(location);
  if (file !== undefined) return [await fileTarget(file, index)];
  if (object !== undefined && FILE_EXTENSION.test(object.file))
    return [await fileTarget(object, index)];
  const named = await backupNamedBy(location, index);
  if (named !== undefined) return [named];
  const store = await openStoreOrFolder(location, settings);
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
  const files = await store.list();
  requireNoShortfall(unreadDeltas(store, files), 'nothing was read');
  const others = files.slice(-SHOWN_FILES).map(({ name }) => quoteGo(name));
  const hint = `to read the snapshot of another tool, name its file; among the files are ${others.join(', ')}`;
  const message = `there are no backups in ${withoutUrlSecrets(location)}`;
  throw new ToolError('failed', message, others.length === 0 ? {} : { hint });
}

/**
 * Opens a store for reading. A folder of other tools' snapshots is presented as one.
 * @throws ToolError, StoreError, StoreLocationError
 */
export async function openStoreOrFolder(
  location: string,
  settings: FolderSettings,
): Promise<BackupStore> {
  if (isUrl(location) || !(await isSnapshotFolder(location))) return openStore(location);
  const { openSnapshotFolder } = await import('../folders/snapshot-folder.js');
  return openSnapshotFolder(location, settings);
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

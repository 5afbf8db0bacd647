import { basename, dirname } from 'node:path';
import { readCatalog, readEntry } from '../../backup/catalog.js';
import { backupOf, type Manifest, ManifestError } from '../../backup/manifest.js';

import { isBucket, isUrl, openStore } from '../../backup/open-store.js';
import type { BackupStore } from '../../backup/store.js';
import { nodeFs } from '../../platform/node-fs.js';
import { CommandFailure, ExitCode } from '../exit.js';

/** In a bucket, a name with one of these extensions is a file. Any other name is a prefix. */
const FILE_IN_BUCKET = /^([^?]*\/)([^/?]+\.(?:db|gz|age|json))(\?.*)?$/i;

export { openStore };

/** A backup that the command line selects, either directly or by naming its store. */
export interface BackupTarget {
  readonly store: BackupStore;
  /** The name of the backup, or of a file without a manifest. */
  readonly name: string;
  readonly file: string;
  /** The manifest, or why it cannot be used; undefined if the snapshot has no manifest. */
  readonly manifest: Manifest | ManifestError | undefined;
  /**
   * True if the command line names this backup directly, not just its store, and the backup has a
   * manifest.
   */
  readonly isNamed?: boolean | undefined;
}

/**
 * Returns the backups in a store, oldest first. If the location is a file, returns only the backup
 * that the file belongs to.
 * @throws CommandFailure if there are no backups; StoreError
 */
export async function backupTargets(location: string): Promise<readonly BackupTarget[]> {
  const file = await fileAt(location);
  if (file !== undefined) return [await fileTarget(file)];
  const store = await openStore(location);
  const catalog = await readCatalog(store);
  if (catalog.length === 0) {
    throw new CommandFailure(ExitCode.Error, `there are no backups in ${location}`);
  }
  return catalog.map((entry) => ({ ...entry, store }));
}

/** A file, and the location of its store. */
interface FileLocation {
  readonly parent: string;
  readonly file: string;
}

/** Returns undefined if the location names a store rather than a file. */
async function fileAt(location: string): Promise<FileLocation | undefined> {
  if (isBucket(location)) {
    const [, parent = '', file = '', options = ''] = FILE_IN_BUCKET.exec(location) ?? [];
    return file === '' ? undefined : { parent: parent + options, file };
  }
  const stat = isUrl(location) ? undefined : await nodeFs.stat(location);
  if (stat === undefined || stat.isDirectory) return undefined;
  return { parent: dirname(location), file: basename(location) };
}

async function fileTarget({ parent, file }: FileLocation): Promise<BackupTarget> {
  const store = await openStore(parent);
  const name = backupOf(file);
  if (name === undefined) return { store, name: file, file, manifest: undefined };
  const entry = await readEntry(store, name);
  const isAlone = entry.manifest instanceof ManifestError && entry.manifest.isMissing;
  return isAlone ? { store, name, file, manifest: undefined } : { ...entry, store, isNamed: true };
}

import { mapInParallel } from '../../base/chunks.js';
import { nodeClock } from '../../base/platform/time/node-clock.js';
import { backupName, manifestFile, snapshotFile, snapshotFiles } from '../stores/file-names.js';
import {
  type BackupStore,
  isFileRefusal,
  PARALLEL_REQUESTS,
  readStored,
  type StoredFile,
  StoreError,
  writeStored,
} from '../stores/store.js';
import { backupNames, inOrderOfMaking } from './backup-order.js';
import {
  decodeManifest,
  encodeManifest,
  type Manifest,
  ManifestError,
  problemOf,
} from './manifest.js';
import { indexKey, isIndexed, readIndex, writeIndex } from './manifest-index.js';

/*
 * Reads and writes the manifests of a store. The *catalog* is the list of full backups, each with
 * its manifest or the reason why that cannot be used. `inventory.ts` adds the stored changes to it.
 */

/**
 * Size limit for reading a manifest. Real manifests are much smaller, so a larger file counts as
 * damaged.
 */
const MAX_MANIFEST_BYTES = 1024 * 1024;

/** A backup in a store. */
export interface CatalogEntry {
  readonly name: string;
  /** Name of the file with the snapshot. */
  readonly file: string;
  /** The manifest, or why it cannot be used. */
  readonly manifest: Manifest | ManifestError;
}

/** A folder of other tools' snapshots, whose manifests exist only in memory; see `folders/`. */
export interface DescribedStore extends BackupStore {
  readonly catalog: readonly CatalogEntry[];
}

export function isDescribed(store: BackupStore): store is DescribedStore {
  return 'catalog' in store;
}

/** Writes the manifest of a backup, replacing an existing one. */
export function writeManifest(store: BackupStore, manifest: Manifest): Promise<void> {
  return writeStored(store, manifestFile(manifest.name), Buffer.from(encodeManifest(manifest)));
}

/** @throws ManifestError, StoreError */
export async function readManifest(store: BackupStore, name: string): Promise<Manifest> {
  const content = await readStored(store, manifestFile(name), MAX_MANIFEST_BYTES).catch(
    (error: unknown) => {
      const isMissing = error instanceof StoreError && error.isMissing;
      throw isMissing ? new ManifestError('the manifest is missing', true) : error;
    },
  );
  return decodeManifest(name, content.toString('utf8', 0, MAX_MANIFEST_BYTES));
}

/**
 * Changes some fields of a stored manifest.
 * @throws ManifestError, StoreError
 */
export async function amendManifest(
  store: BackupStore,
  name: string,
  fields: Partial<Manifest>,
): Promise<void> {
  await writeManifest(store, { ...(await readManifest(store, name)), ...fields });
}

export interface CatalogOptions {
  /** The listing of the store, if the caller has it. */
  readonly files?: readonly StoredFile[] | undefined;
  /** Only this many backups are read: those with the latest names. */
  readonly limit?: number | undefined;
  /**
   * What to do with the file in which a bucket caches all manifests (`manifest-index.ts`). The
   * default is `use`.
   * - `use` takes manifests from the cache where it is current.
   * - `update` does the same, and writes the cache again if it lacked a manifest.
   * - `ignore` reads each manifest itself.
   * - `rebuild` reads each manifest itself, and writes a new cache.
   */
  readonly index?: 'use' | 'update' | 'ignore' | 'rebuild' | undefined;
  readonly nowMillis?: number | undefined;
}

/**
 * Returns all backups in the order in which they were made, including those whose manifest is
 * damaged or missing, or is not handed out by the store.
 * @throws StoreError, also if the store denies access to every one of the manifests
 */
export async function readCatalog(
  store: BackupStore,
  options: CatalogOptions = {},
): Promise<readonly CatalogEntry[]> {
  if (isDescribed(store)) return store.catalog;
  const { limit = Infinity, index = 'use', nowMillis = nodeClock.wallMillis() } = options;
  const listing = options.files ?? (await store.list());
  const files = byName(listing);
  const names = backupNames(listing).slice(-limit);
  const mode = isIndexed(store, names.length) ? index : 'ignore';
  const copies = mode === 'use' || mode === 'update' ? await readIndex(store) : undefined;
  const current = new Map<string, string>();
  const entries = await mapInParallel(names, PARALLEL_REQUESTS, async (name) => {
    const listed = files.get(manifestFile(name));
    const manifest = await manifestOrProblem(store, name, listed && copies?.get(indexKey(listed)));
    if ((mode === 'update' || mode === 'rebuild') && listed && !(manifest instanceof Error)) {
      current.set(indexKey(listed), encodeManifest(manifest));
    }
    return entryOf(name, manifest, files);
  });
  if ([...current.keys()].some((key) => !copies?.has(key))) await writeIndex(store, current);
  const denials = entries.map(({ manifest }) => manifest instanceof Error && manifest.refusal);
  const isDenial = (error: unknown) => isFileRefusal(error) && error.refusal !== 'archived';
  if (denials.length > 0 && denials.every(isDenial)) throw denials[0];
  return inOrderOfMaking(entries, nowMillis);
}

/**
 * Returns a manifest, or why it cannot be used.
 * @param copy the text of the manifest in the bucket's cache. If that is damaged, the manifest
 *   itself is read
 * @throws StoreError if the store itself fails
 */
async function manifestOrProblem(
  store: BackupStore,
  name: string,
  copy?: string,
): Promise<Manifest | ManifestError> {
  try {
    return copy === undefined ? await readManifest(store, name) : decodeManifest(name, copy);
  } catch (error) {
    if (isFileRefusal(error)) return new ManifestError(error.message, false, error);
    if (!(error instanceof ManifestError)) throw error;
    return copy === undefined ? error : manifestOrProblem(store, name);
  }
}

function entryOf(
  name: string,
  manifest: Manifest | ManifestError,
  files: ReadonlyMap<string, StoredFile>,
): CatalogEntry {
  if (manifest instanceof ManifestError) {
    const file = snapshotFiles(name).find((each) => files.has(each)) ?? snapshotFile(name, false);
    return { name, file, manifest };
  }
  const file = manifest.file.name;
  return { name, file, manifest: withFileProblem(manifest, files.get(file)?.bytes) };
}

/**
 * Returns the manifest of a cluster's backup with the latest date. Returns undefined if there is no
 * backup, or if that one has a known problem. Backups without a usable manifest are ignored.
 * @param until backups that were started after this time are ignored
 * @throws StoreError
 */
export async function latestBackup(
  store: BackupStore,
  clusterId: string,
  until?: number,
): Promise<Manifest | undefined> {
  const listing = await store.list();
  const files = byName(listing);
  for (const name of backupNames(listing).reverse()) {
    if (until !== undefined && name > backupName(until)) continue;
    const { manifest } = entryOf(name, await manifestOrProblem(store, name), files);
    if (manifest instanceof ManifestError || manifest.clusterId !== clusterId) continue;
    return problemOf(manifest) === undefined ? manifest : undefined;
  }
  return undefined;
}

function byName(files: readonly StoredFile[]): ReadonlyMap<string, StoredFile> {
  return new Map(files.map((file) => [file.name, file]));
}

/** Marks a backup as damaged if its file is missing or has the wrong size. */
function withFileProblem(manifest: Manifest, bytes: number | undefined): Manifest {
  if (bytes === manifest.file.bytes) return manifest;
  const problem = bytes === undefined ? 'its file is missing' : 'its file has the wrong size';
  return { ...manifest, verification: { ...manifest.verification, problem } };
}

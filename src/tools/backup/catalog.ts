import {
  backupName,
  backupOf,
  decodeManifest,
  encodeManifest,
  type Manifest,
  ManifestError,
  manifestFile,
  problemOf,
  snapshotFile,
  snapshotFiles,
} from './manifest.js';
import { type BackupStore, StoreError } from './store.js';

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

/** Writes the manifest of a backup, replacing an existing one. */
export async function writeManifest(store: BackupStore, manifest: Manifest): Promise<void> {
  const file = await store.create(manifestFile(manifest.name));
  try {
    await file.write(Buffer.from(encodeManifest(manifest)));
    await file.publish();
  } finally {
    await file.discard();
  }
}

/** @throws ManifestError, StoreError */
export async function readManifest(store: BackupStore, name: string): Promise<Manifest> {
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  try {
    for await (const chunk of store.read(manifestFile(name))) {
      chunks.push(chunk);
      bytes += chunk.length;
      if (bytes > MAX_MANIFEST_BYTES) throw new ManifestError('the manifest is damaged');
    }
  } catch (error) {
    const isMissing = error instanceof StoreError && error.isMissing;
    throw isMissing ? new ManifestError('the manifest is missing', true) : error;
  }
  return decodeManifest(name, Buffer.concat(chunks).toString());
}

/**
 * Returns all backups, oldest first, including those with a damaged or missing manifest.
 * @param limit read only this many of the latest
 * @throws StoreError
 */
export async function readCatalog(
  store: BackupStore,
  limit: number = Number.POSITIVE_INFINITY,
): Promise<readonly CatalogEntry[]> {
  const sizes = await sizesIn(store);
  const names = new Set([...sizes.keys()].flatMap((file) => backupOf(file) ?? []));
  const entries: CatalogEntry[] = [];
  for (const name of [...names].sort().slice(-limit))
    entries.push(await readEntry(store, name, sizes));
  return entries;
}

/**
 * Returns one backup, even if it has no usable manifest.
 * @param sizes maps each file name in the store to its size; read from the store if omitted
 * @throws StoreError
 */
export async function readEntry(
  store: BackupStore,
  name: string,
  sizes?: ReadonlyMap<string, number>,
): Promise<CatalogEntry> {
  const present = sizes ?? (await sizesIn(store));
  const manifest = await readManifest(store, name).catch((error: unknown) => {
    if (error instanceof ManifestError) return error;
    throw error;
  });
  if (manifest instanceof ManifestError) {
    const file = snapshotFiles(name).find((each) => present.has(each)) ?? snapshotFile(name, false);
    return { name, file, manifest };
  }
  const file = manifest.file.name;
  return { name, file, manifest: withFileProblem(manifest, present.get(file)) };
}

/**
 * Returns the manifest of the latest backup of a cluster. Returns undefined if there is no backup,
 * or if the latest one has a known problem. Backups without a usable manifest are ignored.
 * @param until backups that were started after this time are ignored
 * @throws StoreError
 */
export async function latestBackup(
  store: BackupStore,
  clusterId: string,
  until?: number,
): Promise<Manifest | undefined> {
  const sizes = await sizesIn(store);
  const names = new Set([...sizes.keys()].flatMap((file) => backupOf(file) ?? []));
  for (const name of [...names].sort().reverse()) {
    if (until !== undefined && name > backupName(until)) continue;
    const { manifest } = await readEntry(store, name, sizes);
    if (manifest instanceof ManifestError || manifest.clusterId !== clusterId) continue;
    return problemOf(manifest) === undefined ? manifest : undefined;
  }
  return undefined;
}

async function sizesIn(store: BackupStore): Promise<ReadonlyMap<string, number>> {
  return new Map((await store.list()).map(({ name, bytes }) => [name, bytes]));
}

/** Marks a backup as damaged if its file is missing or has the wrong size. */
function withFileProblem(manifest: Manifest, bytes: number | undefined): Manifest {
  if (bytes === manifest.file.bytes) return manifest;
  const problem = bytes === undefined ? 'its file is missing' : 'its file has the wrong size';
  return { ...manifest, verification: { ...manifest.verification, problem } };
}

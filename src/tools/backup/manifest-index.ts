import { promisify } from 'node:util';
import { gunzip, gzip } from 'node:zlib';
import { isError } from '../../base/errors.js';
import {
  type BackupStore,
  readStored,
  type StoredFile,
  unlessRefused,
  writeStored,
} from '../stores/store.js';

/*
 * In a bucket, reading each manifest costs a request, so one hidden file holds a copy of all of
 * them. This index is only a cache for `catalog.ts`. A copy is used only while the bucket's listing
 * shows the same size and version of the manifest as when the copy was made.
 */

const INDEX_FILE = '.manifests.json.gz';
/** A store with fewer backups than this has no index; its manifests are read one by one. */
const MIN_INDEXED = 3;
/** Size limit of the uncompressed index: about 60,000 manifests. */
const MAX_INDEX_BYTES = 64 * 1024 * 1024;

/** The texts of manifests, by {@link indexKey}. */
type ManifestIndex = ReadonlyMap<string, string>;

export function indexKey({ name, bytes, version = '' }: StoredFile): string {
  return `${name} ${bytes} ${version}`;
}

export function isIndexed(store: BackupStore, backups: number): boolean {
  return store.isRemote === true && backups >= MIN_INDEXED;
}

/** Reads the index. If it is missing, refused or damaged, returns an empty one. */
export async function readIndex(store: BackupStore): Promise<ManifestIndex> {
  const packed = await readStored(store, INDEX_FILE, MAX_INDEX_BYTES).catch(unlessRefused);
  if (packed === undefined) return new Map();
  try {
    const text = await promisify(gunzip)(packed, { maxOutputLength: MAX_INDEX_BYTES });
    const copies = Object.entries(JSON.parse(text.toString()));
    return new Map(copies.map(([key, copy]) => [key, String(copy)]));
  } catch (error) {
    if (!isError(error)) throw error;
    return new Map();
  }
}

/**
 * Writes the index. A failure is ignored, because a store may forbid replacing files. Readers then
 * fetch the manifests that the old index lacks.
 */
export async function writeIndex(store: BackupStore, index: ManifestIndex): Promise<void> {
  const packed = await promisify(gzip)(JSON.stringify(Object.fromEntries(index)));
  await writeStored(store, INDEX_FILE, packed).catch(unlessRefused);
}

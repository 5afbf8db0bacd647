import { createHash } from 'node:crypto';
import type { Fs } from '../../base/platform/files/fs.js';
import { fileChunks } from '../../storage/file-chunks.js';
import type { SnapshotFile } from '../offline/snapshots/snapshot-save.js';
import { latestBackup } from './catalog.js';
import { contentHash, fingerprintOf } from './content-hash.js';
import type { EncryptionKeys } from './encryption-keys.js';
import { type BackupFile, type Manifest, snapshotFile } from './manifest.js';
import { type SnapshotFacts, snapshotFacts } from './snapshot-facts.js';
import type { SnapshotSource } from './snapshot-source.js';
import { packed } from './snapshot-stream.js';
import type { BackupStore, UnpublishedFile } from './store.js';

export interface StoreSnapshotOptions {
  readonly fs: Fs;
  readonly source: Pick<SnapshotSource, 'clusterId'>;
  readonly store: BackupStore;
  /** The keys that encrypt the backup; undefined for an unencrypted backup. */
  readonly keys?: EncryptionKeys | undefined;
  /**
   * The result of machineSecret. Without it, an encrypted backup is stored again even if the data
   * has not changed.
   */
  readonly secret?: Uint8Array | undefined;
  /**
   * Aborts the backup. Its files are then removed, and the call rejects with the signal's reason.
   */
  readonly signal?: AbortSignal | undefined;
}

/** What the stored file contains. */
export type StoredSnapshot = SnapshotFacts & Pick<Manifest, 'snapshotBytes' | 'file' | 'content'>;

/**
 * Reads a complete snapshot and publishes it, compressed and optionally encrypted. If the latest
 * backup has the same data, the new backup gets a duplicate of that backup's file.
 * @throws StoreError
 * @throws what snapshotFacts throws if the snapshot is damaged
 */
export async function storeSnapshot(
  name: string,
  snapshot: SnapshotFile,
  options: StoreSnapshotOptions,
): Promise<StoredSnapshot> {
  const { fs, keys, secret } = options;
  const content = fingerprintOf(await contentHash(fs, snapshot.partPath), keys, secret);
  const duplicate = await duplicateLatest(name, content, options);
  if (duplicate === undefined) return { ...(await pack(name, snapshot, options)), content };
  // The new snapshot is not stored, but check it anyway to detect damage in the member's database.
  const facts = await snapshotFacts(fs, snapshot.partPath);
  return { ...facts, ...duplicate, content };
}

/**
 * Duplicates the file of the latest backup if that backup has the same data. Returns the fields
 * that describe the duplicated file and may differ from the new snapshot's. Returns undefined if
 * the new snapshot has to be stored.
 */
async function duplicateLatest(
  name: string,
  content: string | undefined,
  { store, source, keys }: StoreSnapshotOptions,
): Promise<Pick<StoredSnapshot, 'raftTerm' | 'raftIndex' | 'snapshotBytes' | 'file'> | undefined> {
  if (content === undefined) return undefined;
  const latest = await latestBackup(store, source.clusterId.toString(16));
  if (latest?.content !== content) return undefined;
  const file = { ...latest.file, name: snapshotFile(name, keys !== undefined) };
  if (!(await store.duplicate(latest.file, file.name))) return undefined;
  const { raftTerm, raftIndex, snapshotBytes } = latest;
  return { raftTerm, raftIndex, snapshotBytes, file };
}

async function pack(
  name: string,
  snapshot: SnapshotFile,
  { fs, store, keys, signal }: StoreSnapshotOptions,
): Promise<StoredSnapshot> {
  const fileName = snapshotFile(name, keys !== undefined);
  const stored = await store.create(fileName, signal);
  const unreadable = new AbortController();
  const check = (): void => {
    signal?.throwIfAborted();
    unreadable.signal.throwIfAborted();
  };
  try {
    const packing = packInto(stored, fs, snapshot, keys, check);
    const reading = snapshotFacts(fs, snapshot.partPath);
    reading.catch((error: unknown) => unreadable.abort(error));
    // Both tasks read the snapshot file, so wait for both even if one fails.
    await Promise.allSettled([packing, reading]);
    const facts = await reading;
    const encodings = keys === undefined ? ['gzip'] : ['gzip', 'age'];
    const file = { name: fileName, ...(await packing), encodings };
    await stored.publish();
    return { ...facts, snapshotBytes: snapshot.size, file };
  } finally {
    await stored.discard();
  }
}

async function packInto(
  stored: UnpublishedFile,
  fs: Fs,
  snapshot: SnapshotFile,
  keys: EncryptionKeys | undefined,
  check: () => void,
): Promise<Pick<BackupFile, 'bytes' | 'sha256'>> {
  const hash = createHash('sha256');
  let bytes = 0;
  const source = await fs.open(snapshot.partPath, { read: true });
  try {
    for await (const chunk of packed(fileChunks(source, snapshot.size), keys)) {
      check();
      hash.update(chunk);
      bytes += chunk.length;
      await stored.write(chunk);
    }
  } finally {
    await source.close();
  }
  return { bytes, sha256: hash.digest('hex') };
}

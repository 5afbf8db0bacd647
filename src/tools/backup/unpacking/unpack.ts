import { createHash, type Hash } from 'node:crypto';
import { peek } from '../../../base/chunks.js';
import { isError } from '../../../base/errors.js';
import { PACKING_HEAD_BYTES, packingOf } from '../../../base/packing.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { requireRoom } from '../../../base/platform/files/room.js';
import { FileAppender } from '../../../storage/file-appender.js';
import { decompressed } from '../../archives/compression.js';
import { BackupDamage } from '../../archives/damage.js';
import { MAX_UNPACKED_BYTES, UnpackRefusal } from '../../archives/refusal.js';
import { unzstd } from '../../archives/zstd.js';
import { decrypted } from '../../encryption/encryption.js';
import { BackupKeyError, type DecryptionKeys } from '../../encryption/encryption-keys.js';
import { type BackupStore, StoreError } from '../../stores/store.js';
import type { Manifest } from '../manifest.js';
import { withoutLayers } from './foreign-snapshot.js';

/*
 * Turns a file in a store back into a plain snapshot, for restores and for `backup verify`. To
 * *unpack* is to decrypt and decompress.
 */

export interface UnpackOptions {
  readonly fs: Fs;
  readonly store: BackupStore;
  /** Name of the file in the store. */
  readonly file: string;
  /**
   * Undefined if the file is a snapshot without a manifest, which another tool may have compressed
   * or encrypted in any way.
   */
  readonly manifest: Manifest | undefined;
  /** Only needed if the backup is encrypted. */
  readonly keys?: DecryptionKeys | undefined;
  /** Size limit of a snapshot without a manifest. Default: {@link MAX_UNPACKED_BYTES}. */
  readonly maxBytes?: number | undefined;
  /** Path of the new file. */
  readonly path: string;
  /**
   * Whether the caller is going to sync the file. Syncs then begin while it is written, so that the
   * caller's sync is short.
   */
  readonly isKept?: boolean | undefined;
  /** Start of the paths of temporary files. Default: `path`. */
  readonly temporaryPrefix?: string | undefined;
  /**
   * Called from time to time with the bytes written and the total; without a manifest, the two
   * numbers are equal.
   */
  readonly onProgress?: ((done: number, total: number) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Writes the snapshot of a backup to a new file, and compares the backup with the sizes and the
 * SHA-256 in its manifest. After an error the caller removes the new file.
 * @throws BackupDamage, UnpackRefusal
 * @throws BackupKeyError if the backup is encrypted and no key matches
 * @throws StoreError, or an ErrnoException if the new file cannot be written
 */
export async function unpackBackup(options: UnpackOptions): Promise<void> {
  const { fs, manifest, keys, path, signal, onProgress } = options;
  const read: ReadSoFar = { bytes: 0, hash: createHash('sha256') };
  const total = manifest?.snapshotBytes;
  if (total !== undefined) await requireRoom(fs, path, total);
  const output = await fs.open(path, { write: true, exclusive: true });
  const appender = new FileAppender(output, { syncsEarly: options.isKept });
  try {
    const { maxBytes = MAX_UNPACKED_BYTES } = options;
    const chunks =
      manifest === undefined || manifest.in_folder
        ? withoutLayers(stored(options, read), {
            fs,
            keys,
            maxBytes,
            temporaryPrefix: options.temporaryPrefix ?? path,
            signal,
          })
        : unpacked(stored(options, read), keys);
    for await (const chunk of chunks) {
      signal?.throwIfAborted();
      if (total !== undefined && appender.size + chunk.length > total) throw wrongSize(total);
      await appender.append(chunk);
      onProgress?.(appender.size, total ?? appender.size);
    }
    await appender.finish();
  } catch (error) {
    // Damage can look like a wrong key or an unsupported format. So compare the file with the hash
    // in its manifest, which reports the damage if there is any.
    if (error instanceof BackupKeyError || error instanceof UnpackRefusal) await checkFile(options);
    if (!isZlibError(error)) throw error;
    throw new BackupDamage(`it cannot be decompressed: ${error.message}`, { cause: error });
  } finally {
    await appender.settled();
    await output.close();
  }
  if (manifest === undefined) return;
  compareFile(read, manifest);
  if (appender.size !== total) throw wrongSize(manifest.snapshotBytes);
}

/** Reads the file of a backup and compares it with the manifest, if there is one. */
async function checkFile(options: UnpackOptions): Promise<void> {
  if (options.manifest === undefined) return;
  const read: ReadSoFar = { bytes: 0, hash: createHash('sha256') };
  for await (const _chunk of stored(options, read)) options.signal?.throwIfAborted();
  compareFile(read, options.manifest);
}

/** @throws BackupDamage if the size or the SHA-256 is wrong */
function compareFile(read: ReadSoFar, manifest: Manifest): void {
  const { bytes, sha256 } = manifest.file;
  if (read.bytes !== bytes) {
    throw new BackupDamage(`the file has ${read.bytes} bytes, and the manifest says ${bytes}`);
  }
  const computed = read.hash.digest('hex');
  if (computed !== sha256) {
    throw new BackupDamage(`the file has the SHA-256 ${computed}, and the manifest says ${sha256}`);
  }
}

interface ReadSoFar {
  bytes: number;
  readonly hash: Hash;
}

/** Reads the file of the backup and computes its size and hash along the way. */
async function* stored(
  { store, file, manifest }: UnpackOptions,
  read: ReadSoFar,
): AsyncGenerator<Uint8Array> {
  try {
    for await (const chunk of store.read(file)) {
      read.bytes += chunk.length;
      read.hash.update(chunk);
      yield chunk;
    }
  } catch (error) {
    const isLost = manifest !== undefined && error instanceof StoreError && error.isMissing;
    throw isLost ? new BackupDamage('its file is missing', { cause: error }) : error;
  }
}

/** Decrypts and decompresses a full backup that etcdkit has stored. */
async function* unpacked(
  chunks: AsyncGenerator<Uint8Array>,
  keys: DecryptionKeys | undefined,
): AsyncGenerator<Uint8Array> {
  const sealed = await peek(chunks, PACKING_HEAD_BYTES);
  const { start, all } = await peek(
    packingOf(sealed.start) === 'age' ? decrypted(sealed.all, keys) : sealed.all,
    PACKING_HEAD_BYTES,
  );
  const packing = packingOf(start);
  if (packing === 'zstd') yield* unzstd(all);
  else yield* packing === 'gzip' ? decompressed(all) : all;
}

function wrongSize(expected: number): BackupDamage {
  return new BackupDamage(`the snapshot does not have the size in the manifest, ${expected} bytes`);
}

/** Whether the data could not be decompressed. */
export function isZlibError(error: unknown): error is Error {
  return isError(error) && 'code' in error && String(error.code).startsWith('Z_');
}

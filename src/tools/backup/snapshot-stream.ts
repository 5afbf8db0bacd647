import { SnapshotChecksum } from '../../storage/snap/snapshot-checksum.js';
import { compressed } from '../archives/compression.js';
import type { Compression } from '../archives/compression-kind.js';
import { encrypted } from '../encryption/encryption.js';
import type { EncryptionKeys } from '../encryption/encryption-keys.js';
import { SnapshotSaveError } from '../files/snapshots/snapshot-save.js';
import type { SnapshotSource } from '../files/snapshots/snapshot-source.js';

/** Compresses the chunks, see {@link compressed}, and encrypts them if there are keys. */
export function packed(
  chunks: AsyncIterable<Uint8Array>,
  keys: EncryptionKeys | undefined,
  compression: Compression,
  isChecked = false,
): AsyncIterable<Uint8Array> {
  const plain = compressed(chunks, compression, isChecked);
  return keys === undefined ? plain : encrypted(plain, keys);
}

/** Yields the chunks of the snapshot, then throws SnapshotSaveError unless its SHA-256 matches. */
export async function* checkedSnapshot(
  source: SnapshotSource,
  onProgress?: (done: number, total: number) => void,
): AsyncGenerator<Uint8Array> {
  const checksum = new SnapshotChecksum();
  let bytes = 0;
  for await (const { blob, remainingBytes } of source.snapshot(undefined)) {
    checksum.update(blob);
    bytes += blob.length;
    onProgress?.(bytes, bytes + remainingBytes);
    yield blob;
  }
  const problem = checksum.problem();
  if (problem !== undefined) throw new SnapshotSaveError(problem);
}

import { createHash } from 'node:crypto';
import type { Fs } from '../../../base/platform/files/fs.js';
import { BboltError } from '../../../storage/bbolt/bbolt-error.js';
import { fileChunks } from './file-chunks.js';

/** Length of the hash at the end of a saved snapshot. */
export const HASH_BYTES = 32;
/**
 * Page sizes are multiples of this number, so the file size modulo this number shows whether a hash
 * follows the pages.
 */
const SECTOR_BYTES = 512;

/** Returns whether a file of this size ends with a hash of its content. */
export function hasTrailingHash(bytes: number): boolean {
  return bytes % SECTOR_BYTES === HASH_BYTES;
}

/**
 * Computes the SHA-256 of a snapshot as the snapshot is received, and compares the result with the
 * trailing hash.
 */
export class SnapshotChecksum {
  readonly #hash = createHash('sha256');
  /** The last bytes received so far, which may turn out to be the hash. */
  #tail: Buffer = Buffer.alloc(0);
  #size = 0;

  update(blob: Uint8Array): void {
    this.#size += blob.length;
    if (blob.length >= HASH_BYTES) {
      this.#hash.update(this.#tail);
      this.#hash.update(blob.subarray(0, -HASH_BYTES));
      this.#tail = Buffer.from(blob.subarray(-HASH_BYTES));
      return;
    }
    const bytes = Buffer.concat([this.#tail, blob]);
    const keptFrom = Math.max(0, bytes.length - HASH_BYTES);
    this.#hash.update(bytes.subarray(0, keptFrom));
    this.#tail = bytes.subarray(keptFrom);
  }

  /**
   * Call after the last byte. Returns etcd's message if the hash is missing or wrong, otherwise
   * undefined.
   */
  problem(): string | undefined {
    if (!hasTrailingHash(this.#size)) return `sha256 checksum not found [bytes: ${this.#size}]`;
    const computed = this.#hash.digest();
    return computed.equals(this.#tail) ? undefined : mismatchText(this.#tail, computed);
  }
}

/** Returns etcd's message for a wrong hash. */
export function mismatchText(stored: Buffer, computed: Buffer): string {
  return `expected sha256 [${[...stored].join(' ')}], got [${[...computed].join(' ')}]`;
}

/** A snapshot does not match its hash. `message` is etcd's text, prefixed with `file` if given. */
export class SnapshotChecksumError extends Error {
  override readonly name = 'SnapshotChecksumError';
  readonly reason: string;

  constructor(reason: string, file?: string) {
    super(file === undefined ? reason : `${file}: ${reason}`);
    this.reason = reason;
  }
}

/**
 * Verifies the hash at the end of a file, if there is one. A copy of a member's `db` has no hash.
 * @param onRead called periodically with the bytes read so far; if it throws, reading stops
 * @throws SnapshotChecksumError
 * @throws BboltError if the file ends neither with a page nor with a hash
 * @throws ErrnoException if the file cannot be read
 */
export async function verifyTrailingHash(
  fs: Fs,
  path: string,
  onRead: (bytes: number) => void = () => {},
): Promise<void> {
  const file = await fs.open(path, { read: true });
  try {
    const size = await file.size();
    if (!hasTrailingHash(size)) {
      const left = size % SECTOR_BYTES;
      if (left === 0) return;
      const reason = `the file ends with neither a whole page nor a hash: its size is ${left} bytes more than a multiple of ${SECTOR_BYTES}`;
      throw new BboltError({ file: path, offset: size - left }, reason);
    }
    const checksum = new SnapshotChecksum();
    let read = 0;
    for await (const chunk of fileChunks(file, size)) {
      checksum.update(chunk);
      read += chunk.length;
      onRead(read);
    }
    const problem = checksum.problem();
    if (problem !== undefined) throw new SnapshotChecksumError(problem);
  } finally {
    await file.close();
  }
}

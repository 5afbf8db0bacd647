import { createHash } from 'node:crypto';
import { silentLogger } from '../../base/logger.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { workerProgram } from '../../base/platform/process/worker-program.js';
import { BboltError } from '../bbolt/bbolt-error.js';
import { FileGrowth } from '../file-growth.js';
import { HASH_BYTES, hashOffsetIn, hasTrailingHash, SECTOR_BYTES } from './hash-place.js';
import { openSha256, SHA256_PROGRAM, THREAD_FROM_BYTES } from './sha256.js';

/** A file is hashed in steps of this length. */
const STEP_BYTES = 4 * 1024 * 1024;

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
    if (!hasTrailingHash(this.#size)) return missingText(this.#size);
    const computed = this.#hash.digest();
    return computed.equals(this.#tail) ? undefined : mismatchText(this.#tail, computed);
  }
}

function missingText(size: number): string {
  return `sha256 checksum not found [bytes: ${size}]`;
}

/** Returns etcd's message for a wrong hash. */
function mismatchText(stored: Buffer, computed: Buffer): string {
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
 * Verifies the hash after the pages of a file, if there is one. A copy of a member's `db` has no hash.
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
    const offset = await hashOffsetIn(file);
    if (offset === undefined) {
      const size = await file.size();
      const left = size % SECTOR_BYTES;
      if (left === 0) return;
      const reason = `the file ends with neither a whole page nor a hash: its size is ${left} bytes more than a multiple of ${SECTOR_BYTES}`;
      throw new BboltError({ file: path, offset: size - left }, reason);
    }
    await verifyHash(file, FileGrowth.complete(offset + HASH_BYTES), onRead);
  } finally {
    await file.close();
  }
}

/**
 * Returns a function that does the work of {@link verifyTrailingHash}. For a large file the work
 * starts now, on another thread, so that the caller can read the file meanwhile.
 * @param signal ends the work
 */
export function startHashCheck(
  fs: Fs,
  { path, bytes }: { readonly path: string; readonly bytes: number },
  signal: AbortSignal,
): () => Promise<void> {
  const verify = () => verifyTrailingHash(fs, path, () => signal.throwIfAborted());
  if (bytes < THREAD_FROM_BYTES) return verify;
  const running = verify();
  // The caller gets the error when it asks for the result.
  running.catch(() => {});
  return () => running;
}

/**
 * Compares the last bytes of a file with the hash of the others. Follows the writer of the file,
 * on another thread if the file is large.
 * @param onRead called periodically with the bytes read so far; if it throws, reading stops
 * @throws SnapshotChecksumError if the hash is missing or wrong
 */
export async function verifyHash(
  file: FileHandle,
  growth: FileGrowth,
  onRead: (bytes: number) => void = () => {},
): Promise<void> {
  const computed = await hashOfFile(file, growth, HASH_BYTES, onRead);
  const size = await growth.reach(Number.POSITIVE_INFINITY);
  if (!hasTrailingHash(size)) throw new SnapshotChecksumError(missingText(size));
  const stored = await file.read(size - HASH_BYTES, HASH_BYTES);
  if (!computed.equals(stored)) throw new SnapshotChecksumError(mismatchText(stored, computed));
}

/** Returns the SHA-256 of a file without its last `tailBytes`. */
async function hashOfFile(
  file: FileHandle,
  growth: FileGrowth,
  tailBytes: number,
  onRead: (bytes: number) => void,
): Promise<Buffer> {
  // The writer may learn the length only with the first bytes.
  await growth.reach(1);
  const hash = await openSha256(growth.expectedBytes, workerProgram(SHA256_PROGRAM), silentLogger);
  try {
    for (let read = 0; ;) {
      const end = (await growth.reach(read + STEP_BYTES + tailBytes)) - tailBytes;
      if (end <= read) return await hash.digest();
      await hash.updateFromFile(file, read, end);
      read = end;
      onRead(read);
    }
  } finally {
    await hash.close();
  }
}

/** Turns a database file into a snapshot, durably. */
export async function appendHash(fs: Fs, path: string, signal?: AbortSignal): Promise<void> {
  const file = await fs.open(path, { read: true, write: true });
  try {
    const size = await file.size();
    const growth = FileGrowth.complete(size);
    await file.write([await hashOfFile(file, growth, 0, () => signal?.throwIfAborted())], size);
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Yields the blocks of a database, and then the hash that makes them a snapshot. */
export async function* withHash(blocks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const hash = createHash('sha256');
  for await (const block of blocks) {
    hash.update(block);
    yield block;
  }
  yield hash.digest();
}

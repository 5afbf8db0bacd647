import { isSystemError } from '../../../base/platform/errno.js';
import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { FileAppender } from '../../../storage/file-appender.js';
import { FileGrowth } from '../../../storage/file-growth.js';
import { HASH_BYTES, hashOffsetIn } from '../../../storage/snap/hash-place.js';
import { verifyHash } from '../../../storage/snap/snapshot-checksum.js';

/** Number of bytes that are copied at once. `FileAppender` starts a write for each such part. */
const COPY_BYTES = 1024 * 1024;

export interface PlaceOptions {
  readonly fs: Fs;
  readonly skipsHashCheck: boolean;
  /** Whether the source may be moved instead of copied. */
  readonly isDisposable?: boolean | undefined;
  /** Called periodically. If it throws, the work stops. */
  readonly onProgress: (done: number, total: number) => void;
}

/**
 * Copies or moves a snapshot to `path`, where it becomes the database of a restored member, and
 * checks the new file. Another thread hashes the file while it grows. The file is synced while
 * `check` examines its pages.
 * @throws SnapshotChecksumError for a wrong hash, even if `check` has failed too
 * @throws ErrnoException
 */
export async function placeSnapshot(
  source: FileHandle,
  path: string,
  options: PlaceOptions,
  check: () => Promise<void>,
): Promise<void> {
  const { fs, skipsHashCheck, onProgress } = options;
  const hashOffset = await hashOffsetIn(source);
  const size = hashOffset === undefined ? await source.size() : hashOffset + HASH_BYTES;
  const bytes = skipsHashCheck ? (hashOffset ?? size) : size;
  const isMoved = options.isDisposable === true && (await move(fs, source.path, path));
  const file = await fs.open(path, { read: true, write: true, exclusive: !isMoved });
  const growth = isMoved ? FileGrowth.complete(bytes) : new FileGrowth();
  growth.expectedBytes = bytes;
  const appender = new FileAppender(file, {
    syncsEarly: true,
    onWritten: (end) => growth.grow(end),
  });
  const hashing = skipsHashCheck
    ? undefined
    : verifyHash(file, growth, (read) => onProgress(isMoved ? read : appender.size, size));
  hashing?.catch(() => {});
  try {
    if (!isMoved) await copy(source, bytes, appender, () => onProgress(appender.size, size));
    growth.end();
    const steps = [hashing, check(), appender.finish().then(() => file.datasync())];
    await Promise.allSettled(steps);
    for (const step of steps) await step;
  } catch (error) {
    growth.fail(error);
    await Promise.allSettled([hashing, appender.settled()]);
    throw error;
  } finally {
    await file.close();
  }
}

/** Returns false if the file cannot be moved, as to another file system. */
async function move(fs: Fs, from: string, to: string): Promise<boolean> {
  try {
    await fs.rename(from, to);
    return true;
  } catch (error) {
    if (!isSystemError(error)) throw error;
    return false;
  }
}

async function copy(
  source: FileHandle,
  bytes: number,
  appender: FileAppender,
  onCopied: () => void,
): Promise<void> {
  // Two buffers take turns: one is filled from the source while the other is written.
  const memory = [0, 1].map(() => Buffer.allocUnsafe(Math.min(COPY_BYTES, bytes)));
  while (appender.size < bytes) {
    const length = Math.min(COPY_BYTES, bytes - appender.size);
    const part = await source.read(appender.size, length, memory.reverse()[0]);
    await appender.append(part);
    onCopied();
    if (part.length < length) break;
  }
  await appender.flush();
}

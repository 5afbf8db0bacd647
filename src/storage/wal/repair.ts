import { dirname, join } from 'node:path';
import { type Logger, silentLogger } from '../../base/logger.js';
import { isErrno } from '../../base/platform/errno.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import type { WalReadOptions } from './reader.js';
import { readRecords } from './record-reader.js';
import { listSegments } from './segments.js';
import { WalError } from './wal-error.js';

/**
 * Free disk space to leave after copying a damaged segment, because the database grows when the log
 * is replayed.
 */
const RESERVED_BYTES = 256 * 1024 * 1024;
const COPY_CHUNK_BYTES = 64 * 1024;
const ZEROS = Buffer.alloc(COPY_CHUNK_BYTES);

/**
 * If the last segment ends with a partly written record, truncates the segment after its last valid
 * record. The original file is kept as `<name>.broken` if there is enough disk space. Returns
 * whether anything was truncated.
 *
 * @throws {WalError} if the segment has a fault that cannot be repaired, or if the log has no segment
 */
export async function repairWal(
  fs: Fs,
  directory: string,
  options: WalReadOptions = {},
): Promise<boolean> {
  const logger = options.logger ?? silentLogger;
  const segment = (await listSegments(fs, directory, logger)).at(-1);
  if (segment === undefined) throw new WalError('file-not-found', 'wal: file not found');
  const path = join(directory, segment.name);
  logger.info('repairing', { path });
  const end = await readRecords(fs, directory, [segment], () => {});
  if (end.torn === undefined) return false;
  const file = await fs.open(path, { read: true, write: true });
  try {
    await keepCopy(fs, file, `${path}.broken`, logger);
    await file.truncate(end.offset);
    await file.sync();
  } finally {
    await file.close();
  }
  await fs.syncDirectory(directory);
  logger.info('repaired', { path, error: 'unexpected EOF' });
  return true;
}

/**
 * Copies the damaged segment for later analysis. If the disk is too full for the copy, the member
 * must start without it. That is safe because the truncated records were never acknowledged.
 */
async function keepCopy(fs: Fs, source: FileHandle, path: string, logger: Logger): Promise<void> {
  const free = (await fs.availableBytes?.(dirname(path))) ?? Number.POSITIVE_INFINITY;
  try {
    if (free > (await source.size()) + RESERVED_BYTES) {
      await copyTo(fs, source, path);
      return;
    }
  } catch (error) {
    if (!isErrno(error, 'ENOSPC', 'EDQUOT')) throw error;
    await fs.remove(path);
  }
  logger.warn('there is too little space for a copy of the torn segment', { path });
}

/**
 * Copies a file but skips zeros, so that they take no disk space. A segment that was extended in
 * advance consists mostly of zeros.
 */
async function copyTo(fs: Fs, source: FileHandle, path: string): Promise<void> {
  const target = await fs.open(path, { write: true, create: true, truncate: true });
  try {
    let at = 0;
    for (;;) {
      const chunk = await source.read(at, COPY_CHUNK_BYTES);
      if (chunk.length === 0) break;
      if (!chunk.equals(ZEROS.subarray(0, chunk.length))) await target.write([chunk], at);
      at += chunk.length;
    }
    await target.truncate(at);
    await target.sync();
  } finally {
    await target.close();
  }
}

import { join } from 'node:path';
import type { Histogram } from '../../base/metrics.js';
import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { Writeback } from '../../base/platform/files/writeback.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { hex16 } from '../wal/segment-name.js';
import { type DatabaseFormat, snapshotDatabaseName } from './snapshot-file.js';

export interface SnapshotDatabaseMetrics {
  /** Duration of each sync in seconds. */
  readonly syncSeconds: Histogram;
  /** Seconds from the start of the transfer until the file is durable. */
  readonly saveSeconds: Histogram;
}

export interface SaveSnapshotDatabaseOptions {
  readonly fs: Fs;
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  readonly directory: string;
  readonly metrics?: SnapshotDatabaseMetrics | undefined;
}

export interface DatabaseHandling {
  readonly format?: DatabaseFormat;
  /** Gets the complete temporary file, which is dropped if this rejects. */
  readonly verify?: (path: string) => Promise<void>;
}

/** Data is written to the file once this many bytes have been collected. */
const WRITE_BYTES = 1024 * 1024;

/**
 * Stores the database that a leader sent with the snapshot at `index`. The data is written to a
 * temporary file, which is synced and renamed. The file is durable when the promise resolves. An
 * existing file for the same index is kept. The names of temporary files begin with `tmp`; the next
 * start removes any such file that a crash left behind.
 *
 * @returns false if an existing file was kept
 */
export async function saveSnapshotDatabase(
  { fs, clock, directory, metrics }: SaveSnapshotDatabaseOptions,
  index: number,
  blocks: AsyncIterable<Buffer>,
  { format, verify }: DatabaseHandling = {},
): Promise<boolean> {
  const started = clock.monotonicMillis();
  const path = join(directory, snapshotDatabaseName(index, format));
  const partPath = await freeName(fs, directory, index);
  const file = await fs.open(partPath, { write: true, exclusive: true, mode: 0o600 });
  const writeback = new Writeback(file);
  let isNew: boolean;
  try {
    try {
      await writeAll(file, writeback, blocks);
      const syncStarted = clock.monotonicMillis();
      await writeback.finish();
      metrics?.syncSeconds.observe((clock.monotonicMillis() - syncStarted) / 1000);
    } finally {
      await writeback.settled();
      await file.close();
    }
    await verify?.(partPath);
    isNew = (await fs.stat(path)) === undefined;
    await (isNew ? fs.rename(partPath, path) : fs.remove(partPath));
  } catch (error) {
    if ((await fs.stat(partPath)) !== undefined) await fs.remove(partPath);
    throw error;
  }
  await fs.syncDirectory(directory);
  metrics?.saveSeconds.observe((clock.monotonicMillis() - started) / 1000);
  return isNew;
}

/**
 * Chooses an unused temporary name, because an earlier leader may still be sending the same
 * snapshot.
 */
async function freeName(fs: Fs, directory: string, index: number): Promise<string> {
  const names = new Set(await fs.readDirectory(directory));
  for (let attempt = 0; ; attempt++) {
    const name = `tmp${hex16(index)}.${attempt}`;
    if (!names.has(name)) return join(directory, name);
  }
}

/** Receives the next blocks while the previous ones are written. */
async function writeAll(
  file: FileHandle,
  writeback: Writeback,
  blocks: AsyncIterable<Buffer>,
): Promise<void> {
  let waiting: Buffer[] = [];
  let waitingBytes = 0;
  let offset = 0;
  let writing = Promise.resolve();
  try {
    for await (const block of blocks) {
      waiting.push(block);
      waitingBytes += block.length;
      if (waitingBytes < WRITE_BYTES) continue;
      await writing;
      writing = file.write(waiting, offset);
      // A failure is thrown where the write is awaited. Until then it must not count as unhandled.
      writing.catch(() => {});
      await writeback.wrote(waitingBytes);
      offset += waitingBytes;
      waiting = [];
      waitingBytes = 0;
    }
  } finally {
    await writing;
  }
  if (waitingBytes > 0) await file.write(waiting, offset);
}

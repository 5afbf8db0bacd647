import { dirname, join } from 'node:path';
import type { Fs } from '../../base/platform/files/fs.js';
import type { WalTail } from './reader.js';
import { RecordEncoder } from './record-encoder.js';
import { encodeSnapshotRecord, RecordType } from './record-types.js';
import { segmentName } from './segment-name.js';
import { haveWal } from './segments.js';
import { WalError } from './wal-error.js';

const DIRECTORY_MODE = 0o700;

export interface NewWal {
  readonly metadata: Buffer;
  /** Length to which the first segment is extended, in bytes. */
  readonly segmentBytes: number;
}

/**
 * The first segment has this name until it is complete. Readers ignore names that end in `.tmp`.
 */
const TEMPORARY_NAME = 'first.tmp';

/**
 * Creates a new log: the directory, if it is missing, and the first segment. After a crash the
 * segment is either complete or missing. Other files in the directory are kept, and the directory
 * may be a mount point. (etcd instead replaces the whole directory: server/storage/wal/wal.go,
 * `Create`.)
 *
 * @throws {WalError} file-exists
 */
export async function createWalDirectory(fs: Fs, directory: string, wal: NewWal): Promise<WalTail> {
  if (await haveWal(fs, directory)) {
    throw new WalError('file-exists', 'file already exists', { file: directory });
  }
  if ((await fs.stat(directory)) === undefined) {
    await fs.makeDirectory(directory, { recursive: true, mode: DIRECTORY_MODE });
    await fs.syncDirectory(dirname(directory));
  }
  return writeFirstSegment(fs, directory, wal);
}

async function writeFirstSegment(fs: Fs, directory: string, wal: NewWal): Promise<WalTail> {
  const { metadata, segmentBytes } = wal;
  const segment = segmentName(0, 0);
  const encoder = new RecordEncoder();
  encoder.crcRecord();
  encoder.record(RecordType.Metadata, metadata);
  encoder.record(
    RecordType.Snapshot,
    encodeSnapshotRecord({ index: 0, term: 0, confState: undefined }),
  );
  const temporaryPath = join(directory, TEMPORARY_NAME);
  const file = await fs.open(temporaryPath, { write: true, create: true, truncate: true });
  try {
    await file.truncate(segmentBytes);
    await file.write(encoder.parts(), 0);
    await file.datasync();
  } finally {
    await file.close();
  }
  await fs.rename(temporaryPath, join(directory, segment.name));
  await fs.syncDirectory(directory);
  return {
    metadata,
    segments: [segment],
    fileBytes: segmentBytes,
    offset: encoder.length,
    crc: encoder.crc,
    lastIndex: 0,
  };
}

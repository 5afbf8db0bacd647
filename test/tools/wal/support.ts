import { join } from 'node:path';
import type { Fs } from '../../../src/base/platform/files/fs.js';
import { MemoryFs } from '../../../src/base/platform/files/memory-fs.js';
import { nodeFs } from '../../../src/base/platform/files/node-fs.js';
import type { LogOutline } from '../../../src/storage/offline/log-outline.js';
import { LogReader } from '../../../src/storage/offline/log-reader.js';
import { readRecords } from '../../../src/storage/wal/record-reader.js';
import { parseSegmentName } from '../../../src/storage/wal/segment-name.js';
import { fileBytes, putFile, texts, WAL } from '../../storage/wal/support.js';

export const SEGMENT = '0000000000000000-0000000000000000.wal';

/** The outline and entries of a log. */
export interface Dumped {
  readonly outline: LogOutline;
  readonly entries: string[];
}

/** Reads the verified entries of a log. */
export async function dump(fs: Fs): Promise<Dumped> {
  const log = await LogReader.open(fs, WAL);
  try {
    const entries: string[] = [];
    await log.entries((entry) => {
      if (entry.isVerified) entries.push(...texts([entry]));
    });
    return { outline: log.outline, entries };
  } finally {
    await log.close();
  }
}

/**
 * Returns the only segment of a log without its unused space, and the boundaries of its records.
 */
export async function usedSegment(
  directory: string,
  fs: Fs = nodeFs,
): Promise<{ bytes: Buffer; boundaries: readonly { offset: number; entries: number }[] }> {
  const segment = parseSegmentName(SEGMENT);
  if (segment === undefined) throw new Error('not a segment');
  const boundaries: { offset: number; entries: number }[] = [];
  let entries = 0;
  const end = await readRecords(fs, directory, [segment], ({ type }, { offset }) => {
    boundaries.push({ offset, entries });
    if (type === 2) entries += 1;
  });
  boundaries.push({ offset: end.offset, entries });
  const bytes = await fileBytes(fs, join(directory, SEGMENT));
  return { bytes: bytes.subarray(0, end.offset), boundaries };
}

/** Returns a disk with a log of one segment. */
export async function diskWith(bytes: Uint8Array): Promise<MemoryFs> {
  const fs = new MemoryFs();
  await fs.makeDirectory(WAL, { recursive: true });
  await putFile(fs, `${WAL}/${SEGMENT}`, bytes);
  return fs;
}

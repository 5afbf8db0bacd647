import { join } from 'node:path';
import type { Fs } from '../../../../src/base/platform/files/fs.js';
import { MemoryFs } from '../../../../src/base/platform/files/memory-fs.js';
import { nodeFs } from '../../../../src/base/platform/files/node-fs.js';
import type { EntryFields } from '../../../../src/protocol/proto/hot/entry.js';
import { readRecords } from '../../../../src/storage/wal/record-reader.js';
import { parseSegmentName } from '../../../../src/storage/wal/segment-name.js';
import {
  type DumpStart,
  type LogOutline,
  readEntries,
  readOutline,
} from '../../../../src/tools/offline/logs/dump-outline.js';
import { KeptSegments } from '../../../../src/tools/offline/logs/log-directory.js';
import { fileBytes, putFile, texts, WAL } from '../../../storage/wal/support.js';

export const SEGMENT = '0000000000000000-0000000000000000.wal';

/** The outline and entries of a log. */
export interface Dumped {
  readonly outline: LogOutline;
  readonly entries: string[];
}

/** Reads a log as `dump-logs` does. */
export async function dump(
  fs: Fs,
  directory = WAL,
  start: DumpStart = { index: 0, term: undefined },
): Promise<Dumped> {
  const files = new KeptSegments(fs);
  try {
    const outline = await readOutline(fs, files, directory, start, { stopAtGap: false });
    const entries: EntryFields[] = [];
    await readEntries(files, directory, outline, (entry) => {
      entries.push({ ...entry, data: Buffer.from(entry.data) });
    });
    return { outline, entries: texts(entries) };
  } finally {
    await files.close();
  }
}

/**
 * Returns the only segment of a log without its unused space, and the boundaries of its records.
 */
export async function usedSegment(
  directory: string,
): Promise<{ bytes: Buffer; boundaries: readonly { offset: number; entries: number }[] }> {
  const segment = parseSegmentName(SEGMENT);
  if (segment === undefined) throw new Error('not a segment');
  const boundaries: { offset: number; entries: number }[] = [];
  let entries = 0;
  const end = await readRecords(nodeFs, directory, [segment], ({ type }, { offset }) => {
    boundaries.push({ offset, entries });
    if (type === 2) entries += 1;
  });
  boundaries.push({ offset: end.offset, entries });
  const bytes = await fileBytes(nodeFs, join(directory, SEGMENT));
  return { bytes: bytes.subarray(0, end.offset), boundaries };
}

/** Returns a disk with a log of one segment. */
export async function diskWith(bytes: Uint8Array): Promise<MemoryFs> {
  const fs = new MemoryFs({ tracked: false });
  await fs.makeDirectory(WAL, { recursive: true });
  await putFile(fs, `${WAL}/${SEGMENT}`, bytes);
  return fs;
}

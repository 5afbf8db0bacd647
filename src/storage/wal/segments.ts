import type { Logger } from '../../base/logger.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { parseSegmentName, type SegmentName } from './segment-name.js';

/**
 * Returns the segments of a WAL directory in order. Ignores prepared segments (`.tmp`) and logs a
 * warning for any other file that is not a segment. Returns an empty list if the directory does not
 * exist.
 */
export async function listSegments(
  fs: Fs,
  directory: string,
  logger: Logger,
): Promise<SegmentName[]> {
  if ((await fs.stat(directory)) === undefined) return [];
  const segments: SegmentName[] = [];
  for (const name of await fs.readDirectory(directory)) {
    const segment = parseSegmentName(name);
    if (segment !== undefined) segments.push(segment);
    else if (!name.endsWith('.tmp')) logger.warn('ignored file in WAL directory', { path: name });
  }
  return segments;
}

/**
 * Whether the directory contains a log, that is, any file whose name ends in `.wal`. If it does,
 * the member is not new.
 */
export async function haveWal(fs: Fs, directory: string): Promise<boolean> {
  if ((await fs.stat(directory)) === undefined) return false;
  return (await fs.readDirectory(directory)).some((name) => name.endsWith('.wal'));
}

/** Finds and opens files that are read once from beginning to end, and which may be pipes. */

import { type BigIntStats, constants, createReadStream, openSync } from 'node:fs';
import { readdir, stat } from 'node:fs/promises';
import { Socket } from 'node:net';
import { join } from 'node:path';
import type { Readable } from 'node:stream';
import { isSystemError } from '../errno.js';

const CHUNK_BYTES = 480 * 1024;

export interface StreamedFile {
  readonly path: string;
  /** The same for all names of one file. */
  readonly identity: string;
  /** Undefined for a pipe or a device, which may never end. */
  readonly size: number | undefined;
  readonly isPipe: boolean;
  /** Set for a regular file. */
  readonly modifiedMillis?: number | undefined;
}

/**
 * Yields the file at a path, or the regular files below a directory. Within a directory, links to
 * files are followed, and links to directories are not.
 */
export async function* filesAt(path: string): AsyncGenerator<StreamedFile> {
  const stats = await stat(path, { bigint: true });
  if (!stats.isDirectory()) {
    yield describe(path, stats);
    return;
  }
  const entries = await readdir(path, { withFileTypes: true });
  for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const child = join(path, entry.name);
    if (entry.isDirectory()) {
      yield* filesAt(child);
      continue;
    }
    const target = await stat(child, { bigint: true }).catch((error: unknown) => {
      // A link to a file that is gone.
      if (isSystemError(error) && error.code === 'ENOENT') return undefined;
      throw error;
    });
    if (target?.isFile()) yield describe(child, target);
  }
}

function describe(path: string, stats: BigIntStats): StreamedFile {
  return {
    path,
    identity: stats.ino === 0n ? path : `${stats.dev}:${stats.ino}`,
    size: stats.isFile() ? Number(stats.size) : undefined,
    isPipe: stats.isFIFO(),
    modifiedMillis: stats.isFile() ? Number(stats.mtimeMs) : undefined,
  };
}

/** Opens a file. One that grows meanwhile is read up to the size that it had when it was found. */
export function openStream({ path, size, isPipe }: StreamedFile): Readable {
  if (isPipe) {
    // A file stream would wait for a silent pipe on a thread, which keeps the process from ending.
    const fd = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
    return new Socket({ fd, readable: true, writable: false });
  }
  return createReadStream(path, { highWaterMark: CHUNK_BYTES, ...(size && { end: size - 1 }) });
}

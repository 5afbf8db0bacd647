import { dirname, join } from 'node:path';
import { crc32c } from '../../base/crc32c.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { readBytes, withOpenFile } from '../../base/platform/files/whole-file.js';
import { LMDB_PAGE_BYTES, META_PAGES } from './lmdb-page.js';

/** Name of the file that records a clean stop. It is stored next to the database. */
const RECORD_NAME = 'clean-stop';

/**
 * Identifies the state of a database file without reading all of it. The fingerprint consists of
 * the file's length, its change time (ctime), and a checksum of the two meta pages, which contain
 * the numbers of the last transactions. Returns undefined if the file system does not report change
 * times.
 */
async function fingerprint(fs: Fs, path: string): Promise<string | undefined> {
  const changed = await fs.changedMillis?.(path);
  if (changed === undefined) return undefined;
  return withOpenFile(fs, path, { read: true }, async (file) => {
    const head = await file.read(0, META_PAGES * LMDB_PAGE_BYTES);
    return `${await file.size()} ${changed} ${crc32c(head)}\n`;
  });
}

function recordPath(path: string): string {
  return join(dirname(path), RECORD_NAME);
}

/**
 * Records that the database was closed properly, so that the next start can skip the full check.
 */
export async function recordCleanStop(fs: Fs, path: string): Promise<void> {
  const record = await fingerprint(fs, path);
  if (record === undefined) return;
  const opening = { write: true, create: true, truncate: true };
  await withOpenFile(fs, recordPath(path), opening, (file) => file.write([Buffer.from(record)], 0));
}

/** Returns whether the database is unchanged since a clean stop. */
export async function hasCleanStop(fs: Fs, path: string): Promise<boolean> {
  const stat = await fs.stat(recordPath(path));
  if (stat === undefined || stat.isDirectory || (await fs.stat(path)) === undefined) return false;
  const record = (await readBytes(fs, recordPath(path), 256)).toString();
  return record === (await fingerprint(fs, path));
}

/**
 * Removes the clean-stop record, so that the next start checks the database unless another clean
 * stop follows.
 */
export async function removeCleanStop(fs: Fs, path: string): Promise<void> {
  if ((await fs.stat(recordPath(path))) !== undefined) await fs.remove(recordPath(path));
}

import CRC32 from 'crc-32';
import { type Entry, openPromise, type ZipFile } from 'yauzl';
import { peek } from '../../base/chunks.js';
import { errorMessage } from '../../base/errors.js';
import { quoteGo } from '../../base/go-format.js';
import { isSystemError } from '../../base/platform/errno.js';
import type { Fs } from '../../base/platform/files/fs.js';
import { BackupDamage } from './damage.js';
import { DATABASE_HEAD_BYTES, isDatabaseHead } from './database-head.js';
import { UnpackRefusal } from './refusal.js';

/**
 * Maximum number of entries in an archive. The zipped snapshots of the Kubernetes distributions k3s
 * and RKE have one entry and a few entries.
 */
const MAX_ENTRIES = 1_000;
const UNZIP_HINT = 'unzip it, and name the snapshot';

/**
 * Yields the snapshot in a zip archive: its only file or, among several files, the only database.
 * The names in the archive are never used as paths.
 * @throws BackupDamage, UnpackRefusal, ErrnoException
 */
export async function* unzipped(path: string): AsyncGenerator<Uint8Array> {
  let archive: ZipFile | undefined;
  try {
    archive = await openPromise(path, { autoClose: false, decodeStrings: false });
    yield* contentOf(archive, await snapshotEntry(archive));
  } catch (error) {
    const isOfSystem = isSystemError(error) && error.syscall !== undefined;
    if (isOfSystem || error instanceof UnpackRefusal) throw error;
    throw new BackupDamage(`it cannot be unzipped: ${errorMessage(error)}`, { cause: error });
  } finally {
    archive?.close();
  }
}

async function snapshotEntry(archive: ZipFile): Promise<Entry> {
  if (archive.entryCount > MAX_ENTRIES) {
    throw new UnpackRefusal(`the zip archive has more than ${MAX_ENTRIES} files`, UNZIP_HINT);
  }
  const files: Entry[] = [];
  for await (const entry of archive.eachEntry()) if (entry.uncompressedSize > 0) files.push(entry);
  if (!files.every((entry) => entry.canDecodeFileData())) {
    const message = 'the zip archive has a password, or a compression other than deflate';
    throw new UnpackRefusal(message, UNZIP_HINT);
  }
  const found = files.length === 1 ? files : await databasesAmong(archive, files);
  const [first] = found;
  if (first !== undefined && found.length === 1) return first;
  const names = found.map(({ fileNameRaw }) => quoteGo(fileNameRaw)).join(', ');
  const count = first === undefined ? 'no snapshot' : `${found.length} snapshots: ${names}`;
  throw new UnpackRefusal(`the zip archive has ${count}`, UNZIP_HINT);
}

async function databasesAmong(archive: ZipFile, files: readonly Entry[]): Promise<Entry[]> {
  const found: Entry[] = [];
  for (const entry of files) {
    const content = contentOf(archive, entry);
    if (isDatabaseHead((await peek(content, DATABASE_HEAD_BYTES)).start)) found.push(entry);
    await content.return(undefined);
  }
  return found;
}

/** Yields a file of the archive and checks its CRC-32, which the library does not check. */
export async function* contentOf(archive: ZipFile, entry: Entry): AsyncGenerator<Uint8Array> {
  let checksum = 0;
  for await (const chunk of await archive.openReadStreamPromise(entry)) {
    checksum = CRC32.buf(chunk, checksum);
    yield chunk;
  }
  if (checksum >>> 0 !== entry.crc32) throw new Error('the checksum of its file is wrong');
}

/** A zip archive has its table of contents at the end, so a stream is first copied to `path`. */
export async function* viaFile<Item>(
  fs: Fs,
  chunks: AsyncIterable<Uint8Array>,
  path: string,
  read: (path: string) => AsyncIterable<Item>,
): AsyncGenerator<Item> {
  const file = await fs.open(path, { write: true, exclusive: true });
  try {
    let written = 0;
    for await (const chunk of chunks) {
      await file.write([chunk], written);
      written += chunk.length;
    }
    yield* read(path);
  } finally {
    await file.close();
    await fs.remove(path);
  }
}

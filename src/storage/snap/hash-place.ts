import type { FileHandle, Fs } from '../../base/platform/files/fs.js';
import { withOpenFile } from '../../base/platform/files/whole-file.js';
import { BboltError } from '../bbolt/bbolt-error.js';
import { hasTwoStates, PageReader } from '../bbolt/page-reader.js';

/*
 * Finds the hash of a saved snapshot. It follows the pages, and normally ends the file. But a copy
 * in whole blocks, as `dd conv=sync` or a tape makes it, has zeros after it.
 */

export const HASH_BYTES = 32;
/**
 * Page sizes are multiples of this number, so the file size modulo this number shows whether a hash
 * follows the pages.
 */
export const SECTOR_BYTES = 512;
/** The space after the pages is searched in steps of this length. */
const STEP_BYTES = 256 * 1024;
const PAGE_NUMBER_BYTES = 8;

/** Returns whether a snapshot of this size, as a member has sent it, ends with a hash. */
export function hasTrailingHash(bytes: number): boolean {
  return bytes % SECTOR_BYTES === HASH_BYTES;
}

/** Returns whether a file of this size may be a member's database, which never had a hash. */
export function endsWithPage(bytes: number): boolean {
  return bytes % SECTOR_BYTES === 0;
}

/**
 * Returns the offset of a file's hash, which covers all bytes before it; undefined if it has none.
 * @throws ErrnoException
 */
export async function hashOffsetIn(file: FileHandle): Promise<number | undefined> {
  const size = await file.size();
  const last = hasTrailingHash(size) ? size - HASH_BYTES : undefined;
  if (last !== undefined && !isZeros(await file.read(last, HASH_BYTES))) return last;
  return (await paddedHashOffset(file, size)) ?? last;
}

/** Like {@link hashOffsetIn}. Also undefined for a path that is no file. */
export async function hashOffsetOf(fs: Fs, path: string): Promise<number | undefined> {
  if ((await fs.stat(path))?.isDirectory !== false) return undefined;
  return withOpenFile(fs, path, { read: true }, hashOffsetIn);
}

export async function hasHash(fs: Fs, path: string): Promise<boolean> {
  return (await hashOffsetOf(fs, path)) !== undefined;
}

/** After the pages of a padded snapshot, all is zero except for the first 32 bytes of one page. */
async function paddedHashOffset(file: FileHandle, size: number): Promise<number | undefined> {
  const pages = await PageReader.open(file).catch((error: unknown) => {
    // Whoever reads the database reports this damage.
    if (error instanceof BboltError) return undefined;
    throw error;
  });
  if (pages === undefined) return undefined;
  const { pageBytes, highWaterMark } = pages.meta;
  const end = highWaterMark * pageBytes;
  const used = await firstNonZero(file, end, size);
  if (used === undefined) return undefined;
  const offset = used - (used % pageBytes);
  if (offset + HASH_BYTES > size) return undefined;
  if ((await firstNonZero(file, offset + HASH_BYTES, size)) !== undefined) return undefined;
  // A commit that did not finish may have left a page that is nearly empty. It begins with its number.
  const start = await file.read(offset, PAGE_NUMBER_BYTES);
  if (start.readBigUInt64LE() === BigInt(offset / pageBytes)) return undefined;
  // etcdutl, with --skip-hash-check, leaves a padded hash in the database that a member then changes.
  return offset === end && (await hasTwoStates(file)) ? undefined : offset;
}

async function firstNonZero(
  file: FileHandle,
  from: number,
  end: number,
): Promise<number | undefined> {
  for (let at = from; at < end; at += STEP_BYTES) {
    const bytes = await file.read(at, Math.min(STEP_BYTES, end - at));
    if (!isZeros(bytes)) return at + bytes.findIndex((byte) => byte !== 0);
  }
  return undefined;
}

function isZeros(bytes: Buffer): boolean {
  return bytes.equals(Buffer.alloc(bytes.length));
}

import type { FileHandle } from '../../../base/platform/files/fs.js';
import { META_PAGE_BYTES, NO_FREELIST } from '../../../storage/bbolt/meta.js';
import { PAGE_HEADER_BYTES } from '../../../storage/bbolt/page.js';
import { readExactly } from './raw-pages.js';

/*
 * Reads the two meta pages of a bbolt file for `bbolt surgery`. The usual reader refuses an invalid
 * meta page, but a repair must be able to look at one. The "record" is the page without its header.
 */

/** Offsets of the fields of a meta record. */
export const META_FIELDS = {
  magic: 0,
  version: 4,
  pageSize: 8,
  flags: 12,
  root: 16,
  sequence: 24,
  freelist: 32,
  highWaterMark: 40,
  transaction: 48,
  checksum: 56,
} as const;

/** Returns the meta record of a meta page, without copying it. */
export function metaRecord(page: Buffer): Buffer {
  return page.subarray(PAGE_HEADER_BYTES, META_PAGE_BYTES);
}

/**
 * Reads the record of a meta page without validating it.
 * @param id 0 or 1
 * @param pageBytes the page size stored in meta page 0; ignored if `id` is 0
 * @throws Error `EOF` if the file is too short
 */
export async function readMetaRecord(
  file: FileHandle,
  id: number,
  pageBytes: number,
): Promise<Buffer> {
  return metaRecord(await readExactly(file, id * pageBytes, META_PAGE_BYTES));
}

/** A meta record and the number of its page. */
export interface FoundMeta {
  readonly page: 0 | 1;
  readonly record: Buffer;
}

/** Returns the meta record with the newer transaction, without checking whether it is valid. */
export async function newerMeta(file: FileHandle, pageBytes: number): Promise<FoundMeta> {
  const first = await readMetaRecord(file, 0, pageBytes);
  const second = await readMetaRecord(file, 1, pageBytes);
  const { transaction } = META_FIELDS;
  return first.readBigUInt64LE(transaction) < second.readBigUInt64LE(transaction)
    ? { page: 1, record: second }
    : { page: 0, record: first };
}

/** Whether the newer meta record points to a stored freelist. */
export async function storesFreelist(file: FileHandle, pageBytes: number): Promise<boolean> {
  const { record } = await newerMeta(file, pageBytes);
  return record.readBigUInt64LE(META_FIELDS.freelist) !== NO_FREELIST;
}

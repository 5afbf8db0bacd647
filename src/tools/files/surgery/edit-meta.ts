import type { FileHandle, Fs } from '../../../base/platform/files/fs.js';
import { withOpenFile } from '../../../base/platform/files/whole-file.js';
import { META_MAGIC, META_VERSION, metaChecksum, metaFault } from '../../../storage/bbolt/meta.js';
import { PAGE_HEADER_BYTES, PageKind } from '../../../storage/bbolt/page.js';
import { META_FIELDS, readMetaRecord } from './meta-record.js';

/*
 * `bbolt surgery meta validate` and `meta update`. The first two pages of a bbolt file are its meta
 * pages, which say where the tree and the list of free pages are. If both are damaged, etcd cannot
 * open the file, even if all its data is intact.
 */

/** The fields of a meta page that can be changed, keyed by their names in bbolt. */
export const CHANGEABLE_FIELDS = {
  pageSize: META_FIELDS.pageSize,
  root: META_FIELDS.root,
  freelist: META_FIELDS.freelist,
  pgid: META_FIELDS.highWaterMark,
} as const;

export type ChangeableField = keyof typeof CHANGEABLE_FIELDS;

/** Returns one result per meta page: why the page is invalid, or undefined if it is valid. */
export async function metaFaults(fs: Fs, path: string): Promise<(string | undefined)[]> {
  return withOpenFile(fs, path, { read: true }, async (file) => {
    const first = await readMeta(file, 0, 0);
    const second = await readMeta(file, 1, first.readUInt32LE(META_FIELDS.pageSize));
    return [metaFault(first), metaFault(second)];
  });
}

/** The result of {@link updateMeta}. */
export interface MetaUpdate {
  readonly isChanged: boolean;
  /**
   * The page sizes stored in the first meta page and in the changed meta page; set only if they
   * differ.
   */
  readonly sizes: readonly [number, number] | undefined;
}

/** Changes fields of a meta page, resets its magic, version and flags, and updates its checksum. */
export async function updateMeta(
  file: FileHandle,
  id: number,
  fields: ReadonlyMap<ChangeableField, bigint>,
): Promise<MetaUpdate> {
  const first = await readMeta(file, 0, 0);
  const pageBytes = first.readUInt32LE(META_FIELDS.pageSize);
  const record = id === 0 ? first : await readMeta(file, id, pageBytes);
  const before = Buffer.from(record);
  for (const [name, value] of fields) setField(record, name, value);
  record.writeUInt32LE(META_MAGIC, META_FIELDS.magic);
  record.writeUInt32LE(META_VERSION, META_FIELDS.version);
  record.writeUInt32LE(PageKind.meta, META_FIELDS.flags);
  record.writeBigUInt64LE(metaChecksum(record), META_FIELDS.checksum);
  const isChanged = fields.size > 0 || !record.equals(before);
  if (isChanged) await file.write([record], id * pageBytes + PAGE_HEADER_BYTES);
  const ownBytes = record.readUInt32LE(META_FIELDS.pageSize);
  return {
    isChanged,
    sizes: id === 0 || ownBytes === pageBytes ? undefined : [pageBytes, ownBytes],
  };
}

function setField(record: Buffer, name: ChangeableField, value: bigint): void {
  if (name === 'pageSize') {
    record.writeUInt32LE(Number(BigInt.asUintN(32, value)), META_FIELDS.pageSize);
    return;
  }
  record.writeBigUInt64LE(value, CHANGEABLE_FIELDS[name]);
  if (name === 'root') record.writeBigUInt64LE(0n, META_FIELDS.sequence);
}

async function readMeta(file: FileHandle, id: number, pageBytes: number): Promise<Buffer> {
  return readMetaRecord(file, id, pageBytes).catch((error: Error) => {
    throw new Error(`read meta page ${id} failed: ${error.message}`, { cause: error });
  });
}

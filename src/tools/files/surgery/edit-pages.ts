import { quoteGo } from '../../../base/go-format.js';
import { metaChecksum, NO_FREELIST } from '../../../storage/bbolt/meta.js';
import {
  ELEMENT_BYTES,
  encodePageHeader,
  PAGE_HEADER_BYTES,
  PageKind,
} from '../../../storage/bbolt/page.js';
import { kindName } from '../bbolt/page-text.js';
import { META_FIELDS, metaRecord, newerMeta } from './meta-record.js';
import type { RawPage, RawPages } from './raw-pages.js';

/*
 * The repairs of `bbolt surgery` that change whole pages of a bbolt file. They let an expert give
 * up a damaged page or the last transaction, so that etcd can open the rest. Each does what bbolt's
 * own command does, with the same messages.
 */

/** Overwrites the page `to` with a copy of the page `from` and its overflow pages. */
export async function copyPage(pages: RawPages, from: number, to: number): Promise<void> {
  const { header, bytes } = await pages.read(from);
  await pages.requirePage(to + header.overflow);
  encodePageHeader(bytes, 0, { ...header, id: to });
  await pages.write(bytes);
}

/** Replaces the newer meta page with the older one, which undoes the last transaction. */
export async function revertMetaPage(pages: RawPages): Promise<void> {
  const newer = await newerMeta(pages.file, pages.pageBytes);
  await copyPage(pages, 1 - newer.page, newer.page);
}

/**
 * Records in both meta pages that no freelist is stored. bbolt then finds the free pages itself.
 */
export async function abandonFreelist(pages: RawPages): Promise<void> {
  for (const id of [0, 1]) {
    const { bytes } = await pages.read(id);
    const record = metaRecord(bytes);
    record.writeBigUInt64LE(NO_FREELIST, META_FIELDS.freelist);
    record.writeBigUInt64LE(metaChecksum(record), META_FIELDS.checksum);
    await pages.write(bytes);
  }
}

/**
 * Removes the elements from `start` up to but not including `end` from a leaf or branch page. An
 * `end` of -1 means the end of the page.
 * @returns whether the file may now have unused pages that are missing from the freelist
 * @throws Error with bbolt's message
 */
export async function clearElements(
  pages: RawPages,
  id: number,
  start: number,
  end: number,
): Promise<boolean> {
  const page = await pages.read(id);
  const { flags, count, overflow } = page.header;
  if (flags !== PageKind.leaf && flags !== PageKind.branch) {
    throw new Error(`can't clear elements in ${quoteGo(kindName(flags))} page`);
  }
  if (count === 0) return false;
  requireRange(start, end, count);
  const used = keepElements(page, start, end === -1 ? count : end);
  const newOverflow = Math.ceil(used / pages.pageBytes) - 1;
  // The number of overflow pages is at offset 12 of the page's header.
  page.bytes.writeUInt32LE(newOverflow, 12);
  await pages.write(page.bytes.subarray(0, (newOverflow + 1) * pages.pageBytes));
  // The dropped overflow pages, and the children of removed elements, are no longer referred to.
  return newOverflow !== overflow || flags === PageKind.branch;
}

function requireRange(start: number, end: number, count: number): void {
  if (start < 0 || start >= count) {
    throw new Error(`the start index (${start}) is out of range [0, ${count})`);
  }
  if (end < -1 || end > count) {
    throw new Error(`the end index (${end}) is out of range [0, ${count}]`);
  }
  if (start > end && end !== -1) {
    throw new Error(`the start index (${start}) is bigger than the end index (${end})`);
  }
  if (start === end) {
    throw new Error(`invalid: the start index (${start}) is equal to the end index (${end})`);
  }
}

/**
 * Removes elements from a page and closes the gap. Only the remaining elements need to be intact.
 * @returns the length of the page's contents
 */
function keepElements({ header, bytes }: RawPage, start: number, end: number): number {
  const { flags, count } = header;
  const kept: { readonly element: Buffer; readonly data: Buffer }[] = [];
  const source = Buffer.from(bytes);
  const isLeaf = flags === PageKind.leaf;
  for (let index = 0; index < count; index++) {
    if (index >= start && index < end) continue;
    const at = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    const element = source.subarray(at, at + ELEMENT_BYTES);
    const place = element.length < ELEMENT_BYTES ? undefined : dataPlace(element, isLeaf);
    const dataAt = at + (place?.offset ?? 0);
    const dataEnd = dataAt + (place?.length ?? 0);
    if (place === undefined || dataEnd > source.length) {
      throw new Error(`element ${index} points outside of its page`);
    }
    kept.push({ element, data: source.subarray(dataAt, dataEnd) });
  }
  // The number of elements is at offset 10 of the page's header.
  bytes.writeUInt16LE(kept.length, 10);
  const dataAt = PAGE_HEADER_BYTES + kept.length * ELEMENT_BYTES;
  const used = kept.reduce((sum, { data }) => sum + data.length, dataAt);
  if (used > bytes.length) throw new Error('the elements of the page overlap');
  let next = dataAt;
  for (const [index, { element, data }] of kept.entries()) {
    const at = PAGE_HEADER_BYTES + index * ELEMENT_BYTES;
    element.copy(bytes, at);
    bytes.writeUInt32LE(next - at, at + (isLeaf ? 4 : 0));
    data.copy(bytes, next);
    next += data.length;
  }
  return used;
}

/** Returns the location of an element's key and value, relative to the element. */
function dataPlace(element: Buffer, isLeaf: boolean): { offset: number; length: number } {
  if (!isLeaf) return { offset: element.readUInt32LE(0), length: element.readUInt32LE(4) };
  const length = element.readUInt32LE(8) + element.readUInt32LE(12);
  return { offset: element.readUInt32LE(4), length };
}

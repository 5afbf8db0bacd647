import { isUtf8 } from 'node:buffer';
import { isPrintable, quoteGo } from '../../../base/go-format.js';
import type { BboltFile } from '../../../storage/bbolt/bbolt-file.js';
import { decodeBranch } from '../../../storage/bbolt/branch.js';
import { BUCKET_HEADER_BYTES, decodeLeaf } from '../../../storage/bbolt/leaf.js';
import { META_PAGE_BYTES } from '../../../storage/bbolt/meta.js';
import { PAGE_HEADER_BYTES, PageKind } from '../../../storage/bbolt/page.js';
import type { StoredPage } from '../../../storage/bbolt/page-reader.js';

/*
 * Formats one page of a bbolt file for `bbolt page`, with the same output as bbolt's own tool.
 */

const KIND_NAMES: ReadonlyMap<number, string> = new Map([
  [PageKind.branch, 'branch'],
  [PageKind.leaf, 'leaf'],
  [PageKind.meta, 'meta'],
  [PageKind.freelist, 'freelist'],
]);

/** Returns bbolt's name for the type of a page. */
export function kindName(flags: number): string {
  return KIND_NAMES.get(flags) ?? `unknown<${flags.toString(16).padStart(2, '0')}>`;
}

type ValueFormat = (value: Buffer) => Buffer;

/** The text of a page, and how many pages it covers. */
export interface PageText {
  readonly text: Buffer;
  readonly pages: number;
}

/**
 * Formats a page like `bbolt page`.
 * @param format formats a value
 * @throws BboltError
 */
export async function pageText(
  file: BboltFile,
  id: number,
  format: ValueFormat,
): Promise<PageText> {
  if (id < 2) {
    const page = await file.rawPage(id);
    return {
      text: Buffer.from(`${heading(id, 'meta', page.length, 0)}${metaText(page)}`),
      pages: 1,
    };
  }
  const page = await file.page(id);
  const { flags, overflow } = page.header;
  const head = heading(id, kindName(flags), (overflow + 1) * file.pageBytes, overflow);
  return { text: Buffer.concat([Buffer.from(head), contents(page, format)]), pages: overflow + 1 };
}

function heading(id: number, kind: string, bytes: number, overflow: number): string {
  return `Page ID:    ${id}\nPage Type:  ${kind}\nTotal Size: ${bytes} bytes\nOverflow pages: ${overflow}\n`;
}

function metaText(page: Buffer): string {
  const meta = page.subarray(PAGE_HEADER_BYTES, META_PAGE_BYTES);
  const flags = meta.readUInt32LE(12).toString(16).padStart(8, '0');
  const checksum = meta.readBigUInt64LE(56).toString(16).padStart(16, '0');
  return `Version:    ${meta.readUInt32LE(4)}
Page Size:  ${meta.readUInt32LE(8)} bytes
Flags:      ${flags}
Root:       <pgid=${meta.readBigUInt64LE(16)}>
Freelist:   <pgid=${meta.readBigUInt64LE(32)}>
HWM:        <pgid=${meta.readBigUInt64LE(40)}>
Txn ID:     ${meta.readBigUInt64LE(48)}
Checksum:   ${checksum}

`;
}

function contents(page: StoredPage, format: ValueFormat): Buffer {
  const { header, bytes, site } = page;
  if (header.flags === PageKind.leaf) {
    const lines = decodeLeaf(bytes, site).flatMap(({ key, value, isBucket }) => [
      Buffer.from(`${keyText(key)}: `),
      isBucket ? Buffer.from(bucketText(value)) : format(value),
      Buffer.from('\n'),
    ]);
    return Buffer.concat([
      Buffer.from(`Item Count: ${header.count}\n\n`),
      ...lines,
      Buffer.from('\n'),
    ]);
  }
  if (header.flags === PageKind.branch) {
    const lines = decodeBranch(bytes, site).map(
      ({ key, page: child }) => `${keyText(key)}: <pgid=${child}>\n`,
    );
    return Buffer.from(`Item Count: ${header.count}\n\n${lines.join('')}\n`);
  }
  if (header.flags !== PageKind.freelist) return Buffer.alloc(0);
  return Buffer.from(freelistText(page));
}

function freelistText({ header, bytes }: StoredPage): string {
  // With 0xffff pages or more, the count is stored in the first entry of the freelist.
  const isHuge = header.count === 0xffff;
  const start = PAGE_HEADER_BYTES + (isHuge ? 8 : 0);
  const count = isHuge ? Number(bytes.readBigUInt64LE(PAGE_HEADER_BYTES)) : header.count;
  const ids: string[] = [];
  for (let at = start; at < start + 8 * count && at + 8 <= bytes.length; at += 8) {
    ids.push(`${bytes.readBigUInt64LE(at)}\n`);
  }
  return `Item Count: ${count}\nOverflow: ${header.overflow}\n\n${ids.join('')}\n`;
}

function keyText(key: Buffer): string {
  return isText(key) ? quoteGo(key) : key.toString('hex');
}

function bucketText(value: Buffer): string {
  if (value.length < BUCKET_HEADER_BYTES) return value.toString('hex');
  return `<pgid=${value.readBigUInt64LE(0)},seq=${value.readBigUInt64LE(8)}>`;
}

/** Whether `bytes` is valid UTF-8 and all characters are printable, by Go's rules. */
export function isText(bytes: Buffer): boolean {
  return isUtf8(bytes) && isPrintable(bytes.toString());
}

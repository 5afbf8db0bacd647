import { looksLikeLmdb } from '../../storage/backend/lmdb-page.js';
import { decodeMetaPage, secondMetaOffsets } from '../../storage/bbolt/meta.js';

/**
 * How much of a file {@link isDatabaseHead} needs. A database begins with two *meta pages*, which
 * are its header, and a page has up to 64 KiB.
 */
export const DATABASE_HEAD_BYTES = 128 * 1024;

/** Whether a file begins like a snapshot or a database. One of its meta pages may be damaged. */
export function isDatabaseHead(head: Buffer): boolean {
  const isMetaPage = (offset: number) => typeof decodeMetaPage(head, offset) !== 'string';
  return looksLikeLmdb(head) || [0, ...secondMetaOffsets()].some(isMetaPage);
}

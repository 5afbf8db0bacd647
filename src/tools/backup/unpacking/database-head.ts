import { looksLikeLmdb } from '../../../storage/backend/lmdb-page.js';
import { decodeMetaPage, secondMetaOffsets } from '../../../storage/bbolt/meta.js';

/** Number of bytes that include both meta pages of a database with pages of up to 64 KiB. */
export const DATABASE_HEAD_BYTES = 128 * 1024;

/** Whether a file begins like a snapshot or a database. One of its meta pages may be damaged. */
export function isDatabaseHead(head: Buffer): boolean {
  const isMetaPage = (offset: number) => typeof decodeMetaPage(head, offset) !== 'string';
  return looksLikeLmdb(head) || [0, ...secondMetaOffsets()].some(isMetaPage);
}

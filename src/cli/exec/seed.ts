/**
 * The seed of `exec` is the data with which its temporary cluster starts (`--seed`). The flag takes
 * two kinds of data, which this file tells apart.
 */

import { nodeFs } from '../../base/platform/files/node-fs.js';
import { readBytes } from '../../base/platform/files/whole-file.js';
import { needsUnpacking } from '../../tools/sources/open/source-kind.js';
import { fileFailure } from '../file-failure.js';

/**
 * - `none`: the cluster starts empty.
 * - `snapshot`: a snapshot, a database or backups, which are restored before the cluster starts.
 * - `keys`: a text file as `import` reads it, whose keys are written to the started cluster.
 */
type SeedKind = 'none' | 'snapshot' | 'keys';

/** Number of bytes read from the start of a seed file to detect its format. */
const SNIFFED_BYTES = 4;
/** The tab character. Text has no byte with a lower value, except for the zero bytes of UTF-16. */
const TAB = 9;

/**
 * @param seed the value of `--seed`
 * @throws CommandFailure or ToolError if the file cannot be read
 */
export async function seedKind(seed: string): Promise<SeedKind> {
  if (seed === '') return 'none';
  if (await needsUnpacking(seed)) return 'snapshot';
  return (await isText(seed)) ? 'keys' : 'snapshot';
}

/**
 * Whether a file is treated as text. This is the case if it starts with text, is empty, or is a
 * pipe or stdin. Snapshots and databases start with zero bytes instead: the number 0 of their first
 * page.
 * @throws CommandFailure if the file cannot be read
 */
async function isText(path: string): Promise<boolean> {
  try {
    const found = await nodeFs.stat(path);
    // A pipe reports size 0. Do not read it to detect the format, because it can be read only once.
    if (found?.size === 0 || path === '-') return true;
    if (found?.isDirectory) return false;
    const head = await readBytes(nodeFs, path, SNIFFED_BYTES);
    // One byte of text among the first four is enough, because in UTF-16 every other byte may be
    // zero.
    return head.some((byte) => byte >= TAB);
  } catch (error) {
    throw fileFailure('open', path, error);
  }
}

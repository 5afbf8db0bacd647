import { basename, dirname, join, resolve } from 'node:path';
import { isSystemError } from '../../../base/platform/errno.js';
import { nodeFs } from '../../../base/platform/files/node-fs.js';
import { realPathOf } from '../../../base/platform/files/ownership.js';
import { linkDirectory } from '../../../base/platform/files/places.js';
import { temporaryDirectory } from '../../../base/platform/files/temporary-directory.js';
import type { Lag } from '../../replay/examination/database-lag.js';
import { memberFormOf } from './member-form.js';

/**
 * Says what a database file lacks of the changes of its member, whose other files lie beside it.
 * Returns undefined for any other path, and unless such changes are known to exist.
 */
export async function strandedChanges(path: string): Promise<Lag | undefined> {
  // The path may be a link into a data directory, or out of one.
  const file = (await pathsOfFile(path)).find((each) => basename(dirname(each)) === 'snap');
  if (file === undefined) return undefined;
  const member = dirname(dirname(file));
  if ((await memberFormOf(member)) !== 'renamed member') return knownLagOf(file);
  const temporary = await temporaryDirectory('etcdkit-source-');
  try {
    await linkDirectory(member, join(temporary.path, 'member'));
    const lag = await knownLagOf(join(temporary.path, 'member', 'snap', basename(file)));
    return lag && { ...lag, dataDirectory: member };
  } finally {
    await temporary.remove();
  }
}

async function knownLagOf(file: string): Promise<Lag | undefined> {
  const { lastingLagOf } = await import('../../replay/examination/database-lag.js');
  const lag = await lastingLagOf(nodeFs, file);
  return lag?.lastIndex === undefined || (await lag.hasGoneOn?.()) ? undefined : lag;
}

/** Returns the path as it is and without links; nothing for a directory or a missing file. */
async function pathsOfFile(path: string): Promise<string[]> {
  try {
    const isFile = (await nodeFs.stat(path))?.isDirectory === false;
    return isFile ? [resolve(path), await realPathOf(path)] : [];
  } catch (error) {
    // The caller opens the path next, and reports this in its own words.
    if (isSystemError(error)) return [];
    throw error;
  }
}

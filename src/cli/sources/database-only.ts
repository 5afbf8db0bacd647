import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { Source } from '../../tools/sources/open/open-source.js';
import type { Terminal } from '../terminal/terminal.js';

/**
 * Warns if a path is the database file of a member whose WAL may have later changes. A data
 * directory needs no warning, because it is read with its WAL.
 */
export async function warnOfLag(
  source: Pick<Source, 'name' | 'withName'>,
  path: string,
  terminal: Pick<Terminal, 'error'>,
): Promise<void> {
  if (await isDirectory(path)) return;
  const { lastingLagOf, lagText } = await import('../../tools/replay/examination/database-lag.js');
  const lag = await lastingLagOf(nodeFs, path);
  const words = { path, name: source.name, readsWal: false };
  if (lag !== undefined) terminal.error(`Warning: ${source.withName(lagText(lag, words))}\n`);
}

async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await nodeFs.stat(path))?.isDirectory === true;
  } catch (error) {
    // The command opens the path next, and reports this in its own words.
    if (isSystemError(error)) return false;
    throw error;
  }
}

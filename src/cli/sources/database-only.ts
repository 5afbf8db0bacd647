import { isSystemError } from '../../base/platform/errno.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { Source } from '../../tools/sources/open/open-source.js';
import type { Terminal } from '../frame/terminal/terminal.js';

/**
 * Returns the path of a source, for a command that reads a database as it is stored. A data
 * directory means its WAL too, so the user is warned if that has later changes, or is missing.
 */
export async function databaseOnlyPath(
  source: Source,
  terminal: Pick<Terminal, 'error'>,
): Promise<string> {
  const path = await source.path();
  if (await isDirectory(path)) await warnOfLag(source, path, terminal);
  return path;
}

/** Warns if a path is the directory or the database of a member whose WAL may have later changes. */
export async function warnOfLag(
  source: Source,
  path: string,
  terminal: Pick<Terminal, 'error'>,
): Promise<void> {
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

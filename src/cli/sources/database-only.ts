import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isKnownDirectory } from '../../base/platform/files/whole-file.js';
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
  if (await isKnownDirectory(nodeFs, path)) return;
  const { lastingLagOf, lagText } = await import('../../tools/replay/examination/database-lag.js');
  const lag = await lastingLagOf(nodeFs, path);
  const words = { path, name: source.name, readsWal: false };
  if (lag !== undefined) terminal.error(`Warning: ${source.withName(lagText(lag, words))}\n`);
}

import { etcdkitLine } from '../../base/command-variables.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { isKnownDirectory } from '../../base/platform/files/whole-file.js';
import type { RestoreWords } from '../../base/recovery-target.js';
import { requireNoShortfall } from '../../base/shortfall.js';
import { shownText } from '../../base/shown-key.js';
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

/**
 * For a restore, after which the old files are put away, and with them what only the WAL has.
 * @param words the running restore, which has `path` among its words
 * @throws ShortfallError if the path is the database file of a member that has later changes
 */
export async function requireLatestDatabase(path: string, words: RestoreWords): Promise<void> {
  const { strandedChanges } = await import('../../tools/sources/open/stranded-changes.js');
  const lag = await strandedChanges(path);
  if (lag === undefined) return;
  const { dataDirectory, appliedIndex, lastIndex, fault } = lag;
  const typed = words.command.slice(1);
  const repeated = typed.map((word) => {
    if (word === path) return dataDirectory;
    return word === `--from=${path}` ? `--from=${dataDirectory}` : word;
  });
  const remedy = fault
    ? `its WAL cannot add them; this makes a snapshot with all that is left:\n  ${etcdkitLine(['salvage', dataDirectory, '--to=NEW.db'])}`
    : `this restores it with the changes in its WAL:\n  ${etcdkitLine(repeated)}`;
  const text = `${shownText(path)} lacks later changes: it ends at entry ${appliedIndex}, and its member has entries up to ${lastIndex}`;
  const hint = `${remedy}\nto do without them, restore a copy of the file from another directory`;
  requireNoShortfall([{ kind: 'stale-database', text, hint }], 'nothing was restored');
}

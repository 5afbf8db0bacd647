import { join } from 'node:path';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { temporaryDirectory } from '../../base/platform/files/temporary-directory.js';
import { DatabaseSource } from '../../tools/sources/database-source.js';
import type { KeySource } from '../../tools/sources/source.js';
import { needsUnpacking, type SourceOptions } from './named-source.js';
import { isLatest } from './source-flags.js';
import { storedHistory } from './stored-history.js';

/** Each must be unpacked, so a mistyped name must not visit all backups of a year. */
const MAX_OLDER_BACKUPS = 30;

/**
 * Yields the backups of a directory or bucket before the latest, newest first. Each is open until
 * the next is asked for. Yields none for other sources, or if a state is chosen.
 * @throws CommandFailure
 */
export async function* olderBackups(
  location: string,
  options: SourceOptions,
): AsyncGenerator<KeySource> {
  if (!isLatest(options.state ?? {}) || !(await needsUnpacking(location))) return;
  const { parts = [], problems = [] } = (await storedHistory(location, 0, options)) ?? {};
  for (const problem of problems) options.terminal.error(`Warning: ${problem}\n`);
  for (const { source } of parts.toReversed().slice(1, 1 + MAX_OLDER_BACKUPS)) {
    if (source === undefined) continue;
    options.terminal.error(`looking in the older backup ${source.name}\n`);
    const directory = await temporaryDirectory('etcdkit-backup-');
    let backup: KeySource | undefined;
    try {
      const path = await source.localPath(async () => directory.path);
      const temporary = join(directory.path, 'keys');
      await nodeFs.makeDirectory(temporary, { mode: 0o700 });
      backup = await DatabaseSource.open({ fs: nodeFs, path, name: source.name, temporary });
      yield backup;
    } finally {
      await backup?.close();
      await directory.remove();
    }
  }
}

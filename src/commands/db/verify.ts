import { nodeFs } from '../../base/platform/files/node-fs.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { namedSource } from '../../cli/backup/named-source.js';
import { chosenState, SOURCE_FLAGS } from '../../cli/backup/source-flags.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { verdictJson, verdictText } from '../../cli/files/verdict-text.js';
import { databasePath } from '../../tools/offline/database/database.js';
import { verifyFile } from '../../tools/offline/database/verify-file.js';
import { withSource } from '../../tools/open/open-source.js';

/** `db verify`, which only etcdkit has: checks a database file. */
export default class DbVerify extends DatabaseCommand<typeof SOURCE_FLAGS> {
  static override summary =
    'Checks every page and row of a database file, and reports what is still readable';
  static override description =
    'Checks every page and row of a database file, a snapshot or the database of a data directory, and the hash at the end of a snapshot. If the file is damaged, reports where the damage begins and which rows are still readable, and exits with 1. The source may also be a backup: a packed or encrypted snapshot, or a directory or bucket of backups.';
  static override usage = 'db verify <filename or data dir>';
  static override examples = ['<%= config.bin %> db verify backup.db'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = SOURCE_FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof SOURCE_FLAGS>): Promise<void> {
    const name = singleArgument(positionals, 'db verify requires exactly one argument');
    const format = this.requireFormat('simple', 'json');
    const source = namedSource(name, {
      terminal: this.terminal,
      flags,
      format,
      state: chosenState(flags),
    });
    const [file, verdict] = await withSource(source, (opened) =>
      this.reading('verifying', async (onProgress) => {
        const path = await opened.path();
        const found = await databasePath(nodeFs, path);
        return [path === name ? found : name, await verifyFile(nodeFs, found, onProgress)] as const;
      }),
    );
    await this.write(format === 'json' ? verdictJson(file, verdict) : verdictText(file, verdict));
    if (!verdict.isSound) throw new CommandFailure(ExitCode.Error);
  }
}

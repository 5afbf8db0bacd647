import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { verifyDatabase } from '../../cli/salvage/verify-database.js';
import { argumentsOf, MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import { chosenState, SOURCE_FLAGS } from '../../cli/sources/source-flags.js';

/** `db verify`, which only etcdkit has: checks a database file. */
export default class DbVerify extends DatabaseCommand<typeof SOURCE_FLAGS> {
  static override summary =
    'Checks a database file for corruption, and reports what is still readable';
  static override description =
    'Checks every page and row of a database file, a snapshot or the database of a data directory, and the hash at the end of a snapshot. If the file is damaged, reports where the damage begins and which rows are still readable, and exits with 1. The database of a data directory must also be consistent with its WAL. The source may also be a backup: a compressed or encrypted snapshot, or a directory or bucket of backups.';
  static override knownAs = ['fsck|check SNAPSHOT', 'snapshot verify'];
  static override formats = ['simple', 'json'] as const;
  static override usage = 'db verify <filename or data dir>';
  static override givesVerdict = true;
  static override examples = ['<%= config.bin %> db verify backup.db'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = { ...SOURCE_FLAGS, ...MEMBER_FLAGS };

  protected override async execute(input: ParsedArguments<typeof SOURCE_FLAGS>): Promise<void> {
    const { flags } = input;
    const name = singleArgument(argumentsOf(input), 'db verify requires exactly one argument');
    const format = this.requireFormat();
    const [path = name] = await this.openMembers([name]);
    await verifyDatabase(path, {
      terminal: this.terminal,
      flags,
      format,
      state: chosenState(flags),
    });
  }
}

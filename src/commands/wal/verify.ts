import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { verifyWal } from '../../cli/salvage/verify-wal.js';
import { argumentsOf, MEMBER_FLAGS } from '../../cli/sources/member-flags.js';

/** `wal verify`, which only etcdkit has: checks a write-ahead log. */
export default class WalVerify extends DatabaseCommand {
  static override summary = 'Checks a WAL for corruption, and reports what is still readable';
  static override description =
    'Checks every record of the WAL in a data directory, a WAL directory or a single file: checksums, the order of files, entries, terms and commits, and the .snap files. In a data directory it also finds entries that the database has and the WAL has lost. If the WAL is corrupt, reports the file, offset and record where the corruption begins and which entries are still readable, and exits with 1. A torn last record, left by a crash, is reported but is not corruption: the member removes it at startup.';
  static override formats = ['simple', 'json'] as const;
  static override usage = 'wal verify <data dir, WAL dir or file>';
  static override givesVerdict = true;
  static override examples = ['<%= config.bin %> wal verify default.etcd'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = MEMBER_FLAGS;

  protected override async execute(input: ParsedArguments): Promise<void> {
    const name = singleArgument(argumentsOf(input), 'wal verify requires exactly one argument');
    const format = this.requireFormat();
    const [path = name] = await this.openMembers([name]);
    await verifyWal(path, this.terminal, format);
  }
}

import { parseAge } from '../../base/duration.js';
import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { contextOf, withContext } from '../../cli/backup/backup-context.js';
import { failBackup } from '../../cli/backup/backup-failure.js';
import { backupJson, backupsText } from '../../cli/backup/list-report.js';
import { spanJson, spansText } from '../../cli/backup/span-report.js';
import { STORE_FLAG, storeArguments, warningsTo } from '../../cli/backup/store-arguments.js';
import { OfflineCommand } from '../../cli/bases/offline-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { badArguments, CommandFailure, ExitCode } from '../../cli/exit.js';
import { columns } from '../../cli/output/columns.js';
import { table } from '../../cli/output/table-printer.js';
import { type Listing, listBackups } from '../../tools/backup/listing/list-backups.js';

const FLAGS = {
  spans: boolFlag('list only the ranges available for point-in-time recovery'),
  'max-age': valueFlag(
    'string',
    '',
    'exit with 1 if the newest state is older than this, such as 2h, or is lost, empty or damaged, or has failed its drill; needs no key',
  ),
  ...STORE_FLAG,
};

/** `backup list`, which only etcdkit has: lists backups. */
export default class BackupList extends OfflineCommand<typeof FLAGS> {
  static override summary = 'Lists backups with their age, size and last verification';
  static override description =
    'Lists the backups in a directory or bucket, oldest first: their age, size and contents, and when they last passed verification (backup verify) or a test restore (backup verify --drill). For a continuous backup, also shows the ranges of revisions and times available for point-in-time recovery, the gaps between them, and the decryption key that each needs. Warns where the cluster has lost its data, was restored or was emptied, and names the last backup before that. Needs no key.';
  static override knownAs = [
    'backups|snapshots',
    'snapshots|backups [-r|--repo=DIR] => DIR',
    'backup snapshots|status|get',
    'snapshot list',
    'backup list -r|--repo|--to=DIR => DIR',
  ];
  static override formats = ['simple', 'json', 'table'] as const;
  static override usage = 'backup list <directory or bucket URL>';
  static override examples = [
    '<%= config.bin %> backup list backups',
    '# For monitoring\n<%= config.bin %> backup list backups --max-age 2h',
  ];
  static override section: Section = 'Cluster maintenance commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const context = await contextOf(this.parsedArguments, this.terminal);
    const { flags, positionals } = withContext(input, context, this.terminal);
    const { location, names } = storeArguments('backup list', flags.from, positionals);
    if (names.length > 0) throw badArguments('backup list takes a store, not one of its backups');
    this.requireFormat();
    const maxAgeMillis =
      flags['max-age'] === '' ? undefined : parseAge(flags['max-age'], '--max-age');
    const listing = await listBackups(location, warningsTo(this.terminal)).catch(failBackup);
    await this.#print(listing, flags.spans);
    const problem =
      maxAgeMillis === undefined
        ? undefined
        : await listing.ageProblem(maxAgeMillis).catch(failBackup);
    if (problem !== undefined) throw new CommandFailure(ExitCode.Error, problem);
  }

  async #print(listing: Listing, onlySpans: boolean): Promise<void> {
    const { format } = this;
    const { backups, spans, origins } = listing;
    if (format === 'json') {
      const lines = onlySpans ? spans.map(spanJson) : backups.map(backupJson);
      for (const json of lines) await this.write(`${JSON.stringify(json)}\n`);
      return;
    }
    const layout = (heads: string[], rows: string[][]): string =>
      format === 'table' ? table(heads, rows).toString() : columns([heads, ...rows]);
    await this.write(onlySpans ? spansText(spans, layout) : backupsText(listing, layout));
    for (const line of origins) this.terminal.error(`${line}\n`);
  }
}

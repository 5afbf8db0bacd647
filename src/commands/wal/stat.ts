import { valueFlag } from '../../base/flags/declaration.js';
import { humanizeBytes } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import { singleArgument } from '../../cli/args/argument-count.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { CommandFailure, ExitCode } from '../../cli/exit.js';
import { logFailure } from '../../cli/logs/log-failure.js';
import { shownKey } from '../../cli/printers/shown-value.js';
import { findLogDirectory } from '../../tools/offline/logs/log-directory.js';
import type { LogStatistics, Writes } from '../../tools/offline/logs/log-statistics.js';

const FLAGS = {
  depth: valueFlag('uint', '2', 'number of key parts by which keys are grouped'),
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  limit: valueFlag('uint', '20', 'maximum number of prefixes to show (0 to show all)'),
};

const COLUMNS = ['PREFIX', 'PUTS', 'DELETES', 'BYTES'];

/** `wal stat`, which only etcdkit has: shows which keys were written most. */
export default class WalStat extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Shows which keys were written most, from a write-ahead log';
  static override description =
    'Adds up the writes in the write-ahead log of a running or stopped member, by prefix of the keys. The log has the most recent writes; older ones were removed after snapshots.';
  static override usage = 'wal stat <data dir or WAL dir>';
  static override examples = ['<%= config.bin %> wal stat default.etcd --depth 2'];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute({
    flags,
    positionals,
  }: ParsedArguments<typeof FLAGS>): Promise<void> {
    const path = singleArgument(positionals, 'wal stat requires exactly one argument');
    const format = this.requireFormat('simple', 'json', 'table');
    if (flags.separator === '') {
      throw new CommandFailure(ExitCode.BadArguments, '--separator must not be empty');
    }
    const { logStatistics } = await import('../../tools/offline/logs/log-statistics.js');
    const separator = Buffer.from(flags.separator).toString('latin1');
    const options = { depth: Number(flags.depth), separator };
    const statistics = await findLogDirectory(nodeFs, path)
      .then((directory) => logStatistics(nodeFs, directory, options))
      .catch((error: unknown) => {
        throw logFailure(error, path);
      });
    const limit = flags.limit === 0n ? statistics.prefixes.length : Number(flags.limit);
    const shown = statistics.prefixes.slice(0, limit);
    if (format === 'json') {
      await this.write(statisticsJson(statistics, shown));
      return;
    }
    const { table } = await import('../../cli/printers/table-printer.js');
    const rows = shown.map(([prefix, writes]) =>
      cells(shownKey(Buffer.from(prefix, 'latin1')), writes),
    );
    await this.write(table(COLUMNS, [...rows, cells('total', statistics.total)]));
    await this.write(summary(statistics));
  }
}

function cells(name: string, { puts, deletes, bytes }: Readonly<Writes>): string[] {
  return [name, String(puts), String(deletes), humanizeBytes(bytes)];
}

function summary({ entries, perSecond }: LogStatistics): string {
  const rate = perSecond === undefined ? '' : `, about ${perSecond.toFixed(1)} writes per second`;
  return `${entries} entries${rate}\n`;
}

function statisticsJson(
  { entries, total, perSecond }: LogStatistics,
  shown: LogStatistics['prefixes'],
): string {
  const prefixes = shown.map(([prefix, writes]) => ({
    prefix: Buffer.from(prefix, 'latin1').toString('base64'),
    prefix_text: Buffer.from(prefix, 'latin1').toString(),
    ...writes,
  }));
  return `${JSON.stringify({ entries, total, writesPerSecond: perSecond, prefixes })}\n`;
}

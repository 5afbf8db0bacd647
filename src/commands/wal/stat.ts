import { counted } from '../../base/counted.js';
import { valueFlag } from '../../base/flags/declaration.js';
import { humanizeBytes } from '../../base/go-format.js';
import { nodeFs } from '../../base/platform/files/node-fs.js';
import type { ParsedArguments } from '../../cli/args/flag-set.js';
import { DatabaseCommand } from '../../cli/bases/database-command.js';
import type { ProgramName, Section } from '../../cli/catalog/programs.js';
import { fillLines } from '../../cli/catalog/wrap.js';
import { uncountedLine } from '../../cli/files/disk-usage-report.js';
import { groupingOf } from '../../cli/files/grouping.js';
import { shownKey } from '../../cli/output/shown-value.js';
import { table } from '../../cli/output/table-printer.js';
import { LOG_FLAGS } from '../../cli/sources/log-flags.js';
import { argumentsOf, MEMBER_FLAGS } from '../../cli/sources/member-flags.js';
import { logPaths, withLog } from '../../cli/wal/log-reading.js';
import {
  type LogStatistics,
  logStatistics,
  type Writes,
} from '../../tools/replay/outcomes/log-statistics.js';

/** The values of `--by`. */
const GROUPINGS = ['prefix', 'key'] as const;
type Grouping = (typeof GROUPINGS)[number];

const FLAGS = {
  by: valueFlag('string', 'prefix', 'group the writes by prefix or by single key', {
    values: GROUPINGS,
  }),
  depth: valueFlag('uint', '2', 'number of key parts by which keys are grouped'),
  separator: valueFlag('string', '/', 'separator between the parts of a key'),
  limit: valueFlag('uint', '20', 'maximum number of prefixes or keys to show (0 to show all)'),
  ...LOG_FLAGS,
  ...MEMBER_FLAGS,
};

const FILE_RATE_NOTE =
  "The rate is estimated from the files' timestamps, and is wrong if a copy has changed them.\n";

const COLUMNS = ['PUTS', 'DELETES', 'BYTES'];

/** `wal stat`, which only etcdkit has: shows which keys were written most. */
export default class WalStat extends DatabaseCommand<typeof FLAGS> {
  static override summary = 'Shows the most frequently written keys in a WAL';
  static override description =
    'Adds up the writes in the WAL of a running or stopped member, by prefix or, with `--by key`, by key, including writes of the v2 API and the keys deleted by expired or revoked leases. Requests that are known to have changed nothing are only counted. The WAL has the most recent writes; older ones were purged after snapshots.';
  static override knownAs = ['wal stats|status|top'];
  static override formats = ['simple', 'json', 'table'] as const;
  static override usage = 'wal stat <data dir, WAL dir or files>';
  static override examples = [
    '<%= config.bin %> wal stat default.etcd --depth 2',
    '<%= config.bin %> wal stat default.etcd --by key',
  ];
  static override section: Section = 'Utility commands';
  static override programs: readonly ProgramName[] = ['etcdkit'];
  static override flags = FLAGS;

  protected override async execute(input: ParsedArguments<typeof FLAGS>): Promise<void> {
    const { flags, given } = input;
    const paths = logPaths(await this.openMembers(argumentsOf(input)), 'wal stat');
    const format = this.requireFormat();
    const by = groupingOf(GROUPINGS, flags, given);
    const separator = Buffer.from(flags.separator).toString('latin1');
    const options = { by, depth: Number(flags.depth), separator };
    const write = (content: string | Uint8Array) => this.write(content);
    await withLog(this.terminal, write, paths, flags, async (log, display) => {
      await display.outcomesOf(log);
      const { datedPeriod, chronologyOfEntries } = await import('../../tools/read/log-period.js');
      const period = datedPeriod(await chronologyOfEntries(log, {}));
      const statistics = await logStatistics(nodeFs, log, {
        ...options,
        period,
        isUnpacked: this.readsCopies,
      });
      display.end();
      await this.#print(statistics, by, Number(flags.limit), format);
      if (statistics.isRateOfFiles && format !== 'json') this.terminal.error(FILE_RATE_NOTE);
      const { faults, notes } = log.limits();
      display.requireComplete({ faults, notes: [...statistics.notes, ...notes] });
    });
  }

  async #print(
    statistics: LogStatistics,
    by: Grouping,
    most: number,
    format: string,
  ): Promise<void> {
    const limit = most === 0 ? statistics.prefixes.length : most;
    const shown = statistics.prefixes.slice(0, limit);
    if (format === 'json') {
      await this.write(statisticsJson(statistics, by, shown));
      return;
    }
    const rows = shown.map(([prefix, writes]) =>
      cells(shownKey(Buffer.from(prefix, 'latin1')), writes),
    );
    await this.write(
      table([by.toUpperCase(), ...COLUMNS], [...rows, cells('total', statistics.total)]),
    );
    await this.write(summary(statistics) + uncountedLine(statistics.uncountedBytes));
    if (this.terminal.outIsTerminal) await this.write(kindLines(statistics, this.terminal.columns));
  }
}

function cells(name: string, { puts, deletes, bytes }: Readonly<Writes>): string[] {
  return [name, String(puts), String(deletes), humanizeBytes(bytes)];
}

/** A quiet member's rate must not be rounded to 0.0. */
function rateText(perSecond: number): string {
  return perSecond > 0 && perSecond < 0.05 ? perSecond.toPrecision(1) : perSecond.toFixed(1);
}

function summary({ entries, outcomes, perSecond }: LogStatistics): string {
  const rate = perSecond === undefined ? '' : `, about ${rateText(perSecond)} writes per second`;
  const others = Object.entries(outcomes).filter(([kind]) => kind !== 'applied');
  const counts = others.map(([kind, count]) => `${count} ${kind.replace('-', ' ')}`).join(', ');
  return `${counted(entries, 'entry', 'entries')}${rate}\n${counts === '' ? '' : `requests to write: ${counts}\n`}`;
}

function kindLines({ kinds }: LogStatistics, columns = Number.POSITIVE_INFINITY): string {
  const counts = Object.entries(kinds)
    .sort(([, a], [, b]) => b - a)
    .map(([kind, count], at, all) => `${count} ${kind}${at < all.length - 1 ? ',' : ''}`);
  return counts.length === 0 ? '' : `${fillLines(['by kind:', ...counts], columns).join('\n')}\n`;
}

function statisticsJson(
  { entries, kinds, outcomes, total, perSecond, uncountedBytes }: LogStatistics,
  by: Grouping,
  shown: LogStatistics['prefixes'],
): string {
  const groups = shown.map(([prefix, writes]) => ({
    [by]: Buffer.from(prefix, 'latin1').toString('base64'),
    [`${by}_text`]: Buffer.from(prefix, 'latin1').toString(),
    ...writes,
  }));
  const counts = Object.entries(outcomes).map(([kind, count]) => [kind.replace('-', '_'), count]);
  const list =
    by === 'key' ? { keys: groups, uncounted_bytes: uncountedBytes } : { prefixes: groups };
  const fields = { entries, total, writesPerSecond: perSecond, ...list };
  return `${JSON.stringify({ ...fields, outcomes: Object.fromEntries(counts), kinds })}\n`;
}

import { type Flag, type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import { quoteGo } from '../../base/go-format.js';
import { parseRetention, type Retention } from '../../tools/backup/retention/policy.js';
import { badArguments } from '../exit.js';

/** restic's flags, each with the interval of the `--keep` rule that it stands for. */
const INTERVALS = [
  ['keep-last', 'last'],
  ['keep-hourly', '1h'],
  ['keep-daily', '1d'],
  ['keep-weekly', '1w'],
  ['keep-monthly', '1M'],
  ['keep-yearly', '1y'],
] as const;

function countFlag(description: string): Flag<'string'> {
  return valueFlag('string', '', description, { ifRepeated: 'refuse' });
}

/** Flags of the commands that remove old backups. */
export const KEEP_FLAGS = {
  'keep-within': valueFlag(
    'strings',
    '',
    'keep every state of this period, such as 14d, with the units s, min, h, d, w, mo and y',
  ),
  keep: valueFlag(
    'strings',
    '',
    'which individual backups to keep, as INTERVAL:COUNT,... with the units min, h, d, w, M and y, for example 1h:24,1d:14,1M:24; can be repeated (without any --keep flag: all)',
  ),
  'keep-last': countFlag('keep this many of the latest backups'),
  'keep-hourly': countFlag('keep this many hourly backups (the last of each hour)'),
  'keep-daily': countFlag('keep this many daily backups (the last of each day, in UTC)'),
  'keep-weekly': countFlag('keep this many weekly backups (the last of each week)'),
  'keep-monthly': countFlag('keep this many monthly backups (the last of each month)'),
  'keep-yearly': countFlag('keep this many yearly backups (the last of each year)'),
};

/**
 * Parses the flags into the rules that say which backups stay. Returns undefined if no flag is
 * given, which keeps all backups.
 * @throws ToolError
 */
export function retentionOf(flags: FlagValues<typeof KEEP_FLAGS>): Retention | undefined {
  const rules = INTERVALS.flatMap(([flag, interval]) => {
    // As in restic, 0 turns a rule off, and -1 sets no limit.
    const count = flags[flag] === '-1' ? 'unlimited' : flags[flag];
    if (/^0*$/.test(count)) return [];
    if (/^(\d{1,6}|unlimited)$/.test(count)) return [`${interval}:${count}`];
    throw badArguments(
      `invalid --${flag} ${quoteGo(count)}: it must be a number below a million, or unlimited`,
    );
  });
  const retention = parseRetention([...flags.keep, ...rules].join(), flags['keep-within'].join());
  if (retention === undefined && INTERVALS.some(([flag]) => flags[flag] !== '')) {
    throw badArguments('at least one --keep flag must be above 0');
  }
  return retention;
}

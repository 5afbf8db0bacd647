import { boolFlag, valueFlag } from '../../base/flags/declaration.js';
import type { CommandLine } from '../args/flag-set.js';
import { requireAtMostOne } from '../args/time-flags.js';
import { badArguments } from '../exit.js';
import type { OutputFormat } from '../output/output-format.js';
import type { Terminal } from '../terminal/terminal.js';

/** The flags that choose between one readable line for each entry, and the whole entries. */
export const VIEW_FLAGS = {
  summary: boolFlag('one readable line for each entry, also in a pipe (default on a terminal)'),
  full: boolFlag('whole entries with their values, also on a terminal (default in a pipe)'),
  fields: boolFlag('like --summary, with an extra line for each write and each changed field'),
  last: valueFlag('uint', '0', 'only this many entries, from the end'),
  limit: valueFlag('uint', '0', 'like --last, but 0 shows all'),
};

export const EVENTS_FLAG = {
  events: boolFlag('only elections, member changes and starts, alarms, compactions and upgrades'),
};

/**
 * Whether entries are shown as readable lines.
 * @param fullFlags further flags that ask for whole entries
 * @throws CommandFailure if the flags contradict each other
 */
export function showsSummary(
  { flags, given }: CommandLine,
  format: OutputFormat,
  terminal: Terminal,
  fullFlags: readonly string[] = [],
): boolean {
  const fullFlag = ['full', ...fullFlags].find((name) => flags[name]);
  const summaryFlag = ['summary', 'fields'].find((name) => flags[name]);
  const other = format === 'simple' ? fullFlag && `--${fullFlag}` : `-w ${format}`;
  if (summaryFlag && other) throw badArguments(`--${summaryFlag} cannot be used with ${other}`);
  const isAsked =
    summaryFlag !== undefined || flags.events === true || lastOf({ flags, given }) !== undefined;
  return other === undefined && (isAsked || terminal.outIsTerminal === true);
}

/**
 * Returns how many entries `--last` or `--limit` ask for, if one is given.
 * @throws CommandFailure
 */
export function lastOf({ flags, given }: CommandLine): number | undefined {
  requireAtMostOne(given, ['last', 'limit']);
  if (given.has('limit')) return Number(flags.limit) || Number.POSITIVE_INFINITY;
  return given.has('last') ? Number(flags.last) : undefined;
}

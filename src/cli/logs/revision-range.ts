import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import type { LogEntry } from '../../tools/logs/log-reader.js';
import type { LogOutcomes } from '../../tools/replay/outcomes/log-outcomes.js';
import { badArguments, CommandFailure, ExitCode } from '../exit.js';

export interface RevisionRange {
  /** Undefined means the oldest revision in the log. */
  readonly from: number | undefined;
  readonly to: number;
}

/** The flags that select entries by the revisions that they made. */
export const REVISION_FLAGS = {
  rev: valueFlag('string', '', 'entries that made these revisions: 1200, 1200..1300 or 1200..'),
  'start-rev': valueFlag('uint', '0', 'entries that made this revision or a later one'),
  'end-rev': valueFlag('uint', '0', 'entries that made this revision or an earlier one'),
};

/**
 * Returns undefined if the flags name no revisions.
 * @throws CommandFailure
 */
export function chosenRevisions(
  flags: FlagValues<typeof REVISION_FLAGS>,
): RevisionRange | undefined {
  const from = Number(flags['start-rev']) || undefined;
  const to = Number(flags['end-rev']) || Number.POSITIVE_INFINITY;
  if (from === undefined && flags['end-rev'] === 0n) {
    return flags.rev === '' ? undefined : revisionRange(flags.rev);
  }
  if (flags.rev !== '') throw badArguments('--rev excludes --start-rev and --end-rev');
  if (to >= (from ?? 0)) return { from, to };
  throw badArguments('--end-rev must not be below --start-rev');
}

/**
 * Parses the value of `--rev`: `N`, `N..M`, `N..` or `..M`.
 * @throws CommandFailure
 */
function revisionRange(text: string): RevisionRange {
  const [, from = '', dots, to = ''] = /^(\d*)(\.\.)?(\d*)$/.exec(text) ?? [];
  const first = from === '' ? undefined : Number(from);
  const last = dots === undefined ? first : to === '' ? Number.POSITIVE_INFINITY : Number(to);
  if (last !== undefined && last >= (first ?? 0)) return { from: first, to: last };
  const message = '--rev must be a revision or a range such as 1200..1300';
  throw badArguments(message);
}

/** @throws CommandFailure if a log cannot have any revision of a range */
export function requireInLog({ from = 0, to }: RevisionRange, outcomes: LogOutcomes): void {
  const { first, last } = outcomes.revisions;
  const problem =
    from > last.high
      ? `revision ${from} does not exist yet; the current one is ${last.high}`
      : to <= first.low
        ? `revision ${to} is older than the log, which begins after revision ${first.low}`
        : undefined;
  if (problem !== undefined) throw new CommandFailure(ExitCode.Error, problem);
}

/** Whether an entry made a revision of a range; undefined if that is not known. */
export function madeRevision(
  entry: LogEntry,
  { from = 0, to }: RevisionRange,
  outcomes: LogOutcomes,
): boolean | undefined {
  const revisions = outcomes.revisionsOf(entry);
  if (revisions === undefined || revisions.high < from || revisions.low > to) return false;
  return (revisions.low >= from && revisions.high <= to) || undefined;
}

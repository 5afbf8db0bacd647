import { type FlagValues, valueFlag } from '../../base/flags/declaration.js';
import type { RevisionRange } from '../../tools/replay/log-search.js';
import { badArguments } from '../exit.js';

/** The flags of `wal grep` that select entries by the revisions that they made. */
export const REVISION_FLAGS = {
  rev: valueFlag('string', '', 'entries that made these revisions: 1200, 1200..1300 or 1200..'),
  'start-rev': valueFlag('uint', '0', 'entries that made this revision or a later one'),
  'end-rev': valueFlag('uint', '0', 'entries that made this revision or an earlier one'),
};

/**
 * Returns the revisions that the flags select, or undefined if they name none.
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
  if (flags.rev !== '') throw badArguments('--rev cannot be used with --start-rev or --end-rev');
  if (to >= (from ?? 0)) return { from, to };
  throw badArguments('--end-rev must not be below --start-rev');
}

/**
 * Parses the value of `--rev`: `N`, `N..M`, `N..` or `..M`.
 * @throws CommandFailure
 */
export function revisionRange(text: string): RevisionRange {
  const [, from = '', dots, to = ''] = /^(\d*)(\.\.)?(\d*)$/.exec(text) ?? [];
  const first = from === '' ? undefined : Number(from);
  const end = to === '' ? Number.POSITIVE_INFINITY : Number(to);
  const last = dots === undefined ? first : end;
  if (last !== undefined && last >= (first ?? 0)) return { from: first, to: last };
  throw badArguments('--rev must be a revision or a range such as 1200..1300');
}

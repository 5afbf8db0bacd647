import { requireLastChanges } from '../../sources/completeness.js';
import type { KeySource } from '../../sources/source.js';
import type { Moment } from '../../sources/time/moment.js';
import { type TimeOptions, TimeReport } from '../../sources/time/time-report.js';
import { joinedRuns, type RevisionRun } from '../touched-keys.js';

/**
 * The start of a span is a time (`since`) or a revision (`first`), and so is its end (`until` or
 * `last`). Without an end, the span reaches to the present.
 */
export interface SpanEnds {
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
  readonly first?: number | undefined;
  readonly last?: number | undefined;
}

interface Span {
  /** Empty if nothing has changed in the span. */
  readonly runs: RevisionRun[];
  /** The revisions that may have been made just inside or just outside the span. */
  readonly doubtful: RevisionRun[];
  /** The span without the doubtful revisions, and with them. `last` may be below `first`. */
  readonly readings: Readonly<Record<'narrow' | 'wide', RevisionRun>>;
}

/**
 * Turns flags such as `--since` and `--end-rev` into the revisions that `revert` or `undelete`
 * takes back, and tells the user which revision each time stands for. The times of revisions may be
 * estimates. A change that may have been made just before or just after `since` is included. One
 * that may have been made just before or just after `until` is left out.
 * @throws ToolError
 */
export async function runsBetween(
  source: KeySource,
  ends: SpanEnds,
  options: TimeOptions,
): Promise<Span> {
  const { since, until } = ends;
  const oldest = since ?? until;
  const times = oldest && (await TimeReport.of(source, { ...options, writes: true }, since, until));
  const first = times && since ? times.state(since) + 1 : (ends.first ?? 0);
  const { current } = await source.revisions();
  const last = times && until ? times.state(until) : (ends.last ?? current);
  const certainFirst = times && since ? times.chooser.around(since).high + 1 : first;
  const possibleLast = times && until ? times.chooser.around(until).high : last;
  await requireLastChanges(source, possibleLast);
  const nonEmpty = (...runs: RevisionRun[]) => runs.filter((run) => run.first <= run.last);
  return {
    runs: nonEmpty({ first, last }),
    doubtful: joinedRuns(
      nonEmpty(
        { first, last: Math.min(certainFirst - 1, possibleLast) },
        { first: Math.max(first, last + 1), last: possibleLast },
      ),
    ),
    readings: { narrow: { first: certainFirst, last }, wide: { first, last: possibleLast } },
  };
}

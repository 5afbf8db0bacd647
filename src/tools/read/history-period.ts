/**
 * Turns `--since` and `--until` of `history` into a range of revisions. etcd stores no times, so
 * the time of a revision may be known only within bounds. The range includes every revision that
 * may lie in the period. This file is loaded only if times are needed.
 */
import { isExtensible } from '../sources/abilities.js';
import { reachBack } from '../sources/gaps.js';
import type { KeySource, RevisionSpan } from '../sources/source.js';
import type { Chronology } from '../sources/time/chronology.js';
import type { Moment } from '../sources/time/moment.js';
import { type TimeOptions, TimeReport } from '../sources/time/time-report.js';

/** The times between which changes are listed. Both ends may be open. */
export interface HistoryPeriod extends TimeOptions {
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
}

interface PeriodRevisions extends RevisionSpan {
  readonly chronology: Chronology;
  /**
   * Set if compacted revisions of the period are to be listed too, from this one on. Their changes
   * are gone, but each key still has its last put, which is listed if it lies in the period.
   */
  readonly keptFrom: number | undefined;
}

/**
 * Reads the times of a source, and returns the revisions that may lie in a period.
 * @param limits the first and the last revision, if the user has named revisions as well as times
 * @throws ToolError
 */
export async function revisionsOf(
  period: HistoryPeriod,
  source: KeySource,
  limits: { readonly from: number; readonly to: number | undefined },
): Promise<PeriodRevisions> {
  const { since, until } = period;
  if (since === undefined) await reachBack(source, limits.from);
  const listed = { since: since?.millis, until: until?.millis };
  const revisions = { from: limits.from, to: limits.to ?? Number.POSITIVE_INFINITY };
  // Each change is listed with the bounds of its time, so the answer itself shows what is in doubt.
  const onEstimate = (): void => {};
  const how = { ...period, listed, revisions, onEstimate };
  const times = await TimeReport.of(source, how, since, until);
  const { chronology } = times.chooser;
  const { compacted } = await source.revisions();
  times.tellNotes();
  const isCompacted = (moment: Moment): boolean => times.chooser.around(moment).high < compacted;
  // If the whole period is compacted, fail. `times.state` is called only for the error that it
  // throws, which tells the user from which time on the source can be read.
  if (until && isCompacted(until)) times.state(until);
  const after = since && (isCompacted(since) ? 1 : times.around(since, '--since').low);
  const last = until ? times.around(until, '--until').high : chronology.current;
  if (until) await source.endAt?.(last);
  // A source with a write-ahead log or backups may know the times of revisions whose changes it
  // cannot read. If the period begins among those, `keptFrom` asks for what is left of them: the
  // last put of each key. `low` is the last revision that was certainly made before the period. If
  // no write is known to be that old, `high` is used, the last one that may have been.
  const start = since && isExtensible(source) ? times.chooser.around(since) : undefined;
  return {
    chronology,
    keptFrom: start && (start.low > 1 ? start.low : start.high) + 1,
    from: Math.max(limits.from, after === undefined ? 0 : after + 1),
    to: Math.min(limits.to ?? last, last),
  };
}

/**
 * Turns `--since` and `--until` of `history` into a range of revisions. etcd stores no times, so the
 * time of a revision may be known only within bounds. The range includes every revision that may lie
 * in the period. This file is loaded only if times are needed.
 */
import { hasLog, isExtensible, isJoined } from '../sources/abilities.js';
import { reachBack } from '../sources/gaps.js';
import type { KeySource, RevisionSpan } from '../sources/source.js';
import { boundsText } from '../sources/time/choose-revision.js';
import type { Moment } from '../sources/time/moment.js';
import { type TimeOptions, TimeReport } from '../sources/time/time-report.js';
import type { Timeline } from '../sources/time/timeline.js';

/** The times between which changes are listed. Both ends may be open. */
export interface HistoryPeriod extends TimeOptions {
  readonly since?: Moment | undefined;
  readonly until?: Moment | undefined;
}

interface PeriodRevisions extends RevisionSpan {
  readonly timeline: Timeline;
  /** The first compacted revision whose puts are listed, as far as their keys have kept them. */
  readonly keptFrom: number | undefined;
}

/**
 * Reads the times of a source, and returns the revisions that may lie in a period.
 * @param limits the revisions that the user has named in addition
 * @throws ToolError
 */
export async function revisionsOf(
  period: HistoryPeriod,
  source: KeySource,
  limits: { readonly from: number; readonly to: number | undefined },
): Promise<PeriodRevisions> {
  const { since, until, onNotice } = period;
  if (since === undefined) await reachBack(source, limits.from);
  const listed = { since: since?.millis, until: until?.millis };
  const times = await TimeReport.of(source, { ...period, listed }, since, until);
  const { timeline } = times.chooser;
  const { compacted } = await source.revisions();
  times.tellNotes();
  const isCompacted = (moment: Moment): boolean => times.chooser.around(moment).high < compacted;
  // If the whole period is compacted, asking for the state at its end throws the error that says from
  // which time on the source can be read.
  if (until && isCompacted(until)) times.state(until);
  const after = since && (isCompacted(since) ? 1 : times.around(since, '--since').low);
  const last = until ? times.around(until, '--until').high : timeline.current;
  if (after !== undefined && after < compacted) {
    const when = boundsText(timeline.boundsOf(compacted));
    const gone = `the changes up to revision ${compacted}, made ${when}, are compacted`;
    onNotice?.(`Warning: ${gone}; ${whereOlderChangesAre(source)}`);
  }
  // A write-ahead log may know the times of revisions whose changes it cannot work out. If the
  // period begins among those, at least the puts whose values the keys still have are listed.
  const start = since && isExtensible(source) ? times.chooser.around(since) : undefined;
  return {
    timeline,
    keptFrom: start && (start.low > 1 ? start.low : start.high) + 1,
    from: Math.max(limits.from, after === undefined ? 0 : after + 1),
    to: Math.min(limits.to ?? last, last),
  };
}

function whereOlderChangesAre(source: KeySource): string {
  if (hasLog(source))
    return '"wal grep" may find their requests, and a further --from adds backups';
  return isJoined(source)
    ? 'no source reaches further back'
    : '--from reads backups or a data directory';
}

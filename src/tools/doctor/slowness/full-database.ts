/** Reports the times at which the database was full. Other rules report that it still is. */

import { humanizeBytes } from '../../../base/go-format.js';
import { durationText } from '../../../base/period.js';
import type { Facts } from '../facts.js';
import type { Cause, Incident } from '../incident.js';
import { answering } from '../member-state.js';
import { type Period, runsOf, spanOf } from '../series/runs.js';
import { intervalsOf, type Span } from '../series/span.js';
import type { Step } from '../verdict.js';
import { type Scene, sceneOf } from './causes/scene.js';
import { namesText } from './causes/wording.js';
import { comparisonOf } from './comparison.js';
import { type Track, tracksOf } from './evidence/tracks.js';
import { reachesPresent } from './measured-periods.js';

/** etcd refuses a write that would exceed the quota, so the file may stay a little below it. */
const FULL_SHARE = 0.9;

const END_ALARM: Step = {
  text: 'Under a NOSPACE alarm, writes stay refused. With --endpoints, the doctor prints the command that clears it',
};

interface Refusal extends Period {
  readonly track: Track;
  readonly quotaBytes: number;
  readonly isLogged: boolean;
  /** Whether its source does not show that it has ended. */
  readonly isUnfinished: boolean;
  /** Whether the last scrape shows that it goes on. */
  readonly goesOn?: boolean;
}

export function quotaIncidents(facts: Facts): Incident[] {
  const servers = answering(facts);
  const isRaised = servers.some(({ status }) => status?.alarms.length);
  const refusals = [...loggedRefusals(facts), ...countedRefusals(facts)];
  return runsOf(refusals.sort((a, b) => a.start - b.start)).flatMap((run) => {
    const counted = run.filter(({ isLogged }) => !isLogged);
    const isUnfinished = (counted.length > 0 ? counted : run).some((each) => each.isUnfinished);
    if (isUnfinished && isRaised) return [];
    const { start, end } = spanOf(run);
    const scene = sceneOf(facts, { start, end }, end - start, false);
    const hit = tracksOf(facts).filter((track) => run.some((each) => each.track === track));
    const duration =
      end - start < 1000
        ? ''
        : ` for ${isUnfinished ? 'at least ' : ''}${durationText(end - start)}`;
    const cause = causeOf(scene, run, hit);
    const unfinished =
      run.some(({ goesOn }) => goesOn) && reachesPresent(facts) ? 'ongoing' : 'unknown';
    return {
      start,
      end,
      isTimed: true,
      state: isUnfinished && servers.length === 0 ? unfinished : 'over',
      members: hit.map(({ name }) => name),
      costMillis: end - start,
      comparison: comparisonOf(scene),
      causes: [cause],
      effects: [
        `writes were refused${cause.id === 'quota-full' ? ' with "database space exceeded"' : ''}${duration}`,
      ],
      requests: [],
    };
  });
}

function loggedRefusals(facts: Facts): Refusal[] {
  return tracksOf(facts).flatMap((track) =>
    (facts.slowness?.events ?? [])
      .filter(({ kind, member }) => kind === 'quota' && member === track.logAt)
      .map(({ start, end, bytes = 0, isUnfinished = false }) => {
        return { track, start, end, quotaBytes: bytes, isLogged: true, isUnfinished };
      }),
  );
}

export function isFull(span: Span): boolean {
  const quota = span.highest('quotaBytes');
  return quota > 0 && span.highest('databaseBytes') >= FULL_SHARE * quota;
}

/** Whether no put fits any more, however small. */
export function hasReachedQuota(span: Span): boolean {
  return isFull(span) && span.highest('databaseBytes') >= span.highest('quotaBytes');
}

function countedRefusals(facts: Facts): Refusal[] {
  const { start = 0, end = 0 } = facts.history ?? {};
  const tracks = tracksOf(facts);
  const spansOf = ({ history }: Track): Span[] => (history ? intervalsOf(history, start, end) : []);
  // An alarm holds for the whole cluster, so any member can show that it has ended.
  const lastPutAfter = Math.max(
    ...tracks.map((track) => spansOf(track).findLast(acceptsPuts)?.start ?? 0),
  );
  return tracks.flatMap((track) => {
    const spans = spansOf(track);
    const last = spans.at(-1);
    if (last === undefined) return [];
    return refusingRuns(spans).flatMap((run) => {
      const period = spanOf(run);
      const full = tracks
        .flatMap(({ history }) =>
          history ? intervalsOf(history, period.start - 1, period.end) : [],
        )
        .find(isFull);
      const refusesMost = (span: Span): boolean =>
        span.increase('refusedWrites') > span.increase('writes') / 2;
      if (full === undefined && !run.some(refusesMost)) return [];
      const isUnfinished = lastPutAfter < period.end;
      const goesOn = isUnfinished && (hasRefusals(last) || hasReachedQuota(last));
      return {
        start: period.start,
        end: goesOn ? last.end : period.end,
        track,
        quotaBytes: full?.highest('quotaBytes') ?? 0,
        isLogged: false,
        isUnfinished,
        goesOn,
      };
    });
  });
}

function hasRefusals(span: Span): boolean {
  return span.increase('refusedWrites') > 0;
}

function acceptsPuts(span: Span): boolean {
  return span.increase('puts') > 0 && !hasRefusals(span);
}

/**
 * Groups the intervals with refused writes. Only a successful put ends a run: a NOSPACE alarm stays
 * while nobody writes, and after a defragmentation has made the file small again.
 */
function refusingRuns(spans: readonly Span[]): Span[][] {
  const runs: Span[][] = [[]];
  for (const span of spans) {
    if (hasRefusals(span)) runs.at(-1)?.push(span);
    else if (acceptsPuts(span)) runs.push([]);
  }
  return runs.filter((run) => run.length > 0);
}

function causeOf(
  { witnesses, facts }: Scene,
  run: readonly Refusal[],
  hit: readonly Track[],
): Cause {
  const quota = Math.max(...run.map(({ quotaBytes }) => quotaBytes));
  const steps =
    facts.servers.length === 0 && run.some(({ isUnfinished }) => isUnfinished) ? [END_ALARM] : [];
  if (quota === 0 && run.every(({ isLogged }) => !isLogged)) {
    return {
      id: 'failing-requests',
      title: `${namesText(hit)} refused most writes, and the evidence does not show why`,
      confidence: 'unknown',
      evidence: ['candidates: an earlier NOSPACE alarm that was not disarmed, "too many requests"'],
      next: steps,
    };
  }
  const wasNeverCompacted = witnesses.some(
    ({ span }) => (span.levels('compactRevision')[0] ?? 1) <= 0,
  );
  const seen = run.some(({ isLogged }) => isLogged)
    ? 'logged that there was no space'
    : 'refused writes while the database was that large';
  const compact = wasNeverCompacted
    ? 'set --auto-compaction-retention'
    : 'check that it is compacted regularly';
  return {
    id: 'quota-full',
    title: `The database reached its quota${quota > 0 ? ` of ${humanizeBytes(quota)}` : ''}`,
    confidence: 'certain',
    evidence: [
      `${namesText(hit)} ${seen}`,
      ...(wasNeverCompacted ? ['its history had never been compacted'] : []),
    ],
    next: [
      ...steps,
      { text: `Find what fills the database with \`etcdkit data du\`, and ${compact}` },
    ],
  };
}

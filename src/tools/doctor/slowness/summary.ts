/** Prepares the incidents for the doctor's report, as text and as JSON. */

import { many } from '../../../base/counted.js';
import { durationText } from '../../../base/period.js';
import { timeText } from '../../sources/time/moment.js';
import type { Facts } from '../facts.js';
import type { Incident, IncidentSummary } from '../incident.js';
import { sum } from '../series/numbers.js';
import { spanOf } from '../series/runs.js';
import type { Column } from '../series/series.js';
import { either, SIGNALS } from '../series/signals.js';
import { gapsAmong, intervalsOf, Span } from '../series/span.js';
import type { Verdict } from '../verdict.js';
import { barLines, tableLines } from './bars.js';
import { gapsText, momentText, namesText, shapeText, valueText } from './causes/wording.js';
import { groupBy } from './digest/time-slots.js';
import { SLOW_MILLIS, usualReadMillis } from './evidence/probes.js';
import { tracksOf } from './evidence/tracks.js';
import { findingsOf, incidentsOf } from './incidents.js';
import { measuredPeriodOf } from './lanes.js';

const MAX_SHOWN = 10;
const MAX_OTHER_TIMES = 5;

/**
 * Returns the incidents to show beside some verdicts. The slow requests with which an outage ends a
 * log are its symptom, and no riddle of their own.
 */
export function shownIncidents(facts: Facts, verdicts: readonly Verdict[]): readonly Incident[] {
  return incidentsOf(facts).filter(({ state, causes, isTimed }) => {
    const hasVerdict = causes.some(({ id }) => verdicts.some((each) => each.id === id));
    if (state === 'ongoing') return hasVerdict;
    if (state === 'unknown' && hasVerdict) return false;
    if (verdicts.every(({ id }) => id === 'incomplete')) return true;
    return isTimed && (state === 'over' || causes[0].confidence !== 'unknown');
  });
}

export function summaryOf(
  facts: Facts,
  verdicts: readonly Verdict[],
  lineWidth: number,
): IncidentSummary {
  const incidents = shownIncidents(facts, verdicts);
  const alike = groupBy(
    incidents.filter(({ state }) => state !== 'ongoing'),
    // The title of an unknown cause has the figures of its own incident.
    ({ causes }) => causes.map(({ id, title }) => (id === 'slow-requests' ? id : title)).join(),
  );
  const omitted = alike.slice(MAX_SHOWN).flat().length + findingsOf(facts).omitted;
  const past = alike
    .slice(0, MAX_SHOWN)
    .map((group) => [entryOf(group, facts.atMillis), group[0]] as const);
  const ongoing = incidents.flatMap((incident) => {
    const verdict = verdicts.find(({ id }) => incident.causes.some((cause) => cause.id === id));
    return incident.state === 'ongoing' && verdict ? [[verdict, incident] as const] : [];
  });
  // A log has few signals, which the evidence names too. Further tables would only fill the screen.
  const tabled = [...ongoing, ...past].slice(0, facts.history === undefined ? 1 : undefined);
  return {
    headline: alike.length === 0 ? undefined : headlineOf(facts, incidents),
    bars: incidents.length === 0 ? [] : barLines(facts, lineWidth),
    past: past.map(([entry]) => entry),
    tables: new Map(tabled.map(([entry, incident]) => [entry, tableLines(incident, lineWidth)])),
    remarks: [
      ...(omitted > 0
        ? [
            `Not shown: ${many(omitted, 'milder period')} of slowness. Choose a shorter period with --since and --until.`,
          ]
        : []),
      ...(incidents.length + verdicts.length === 0
        ? [...calmMetricsRemarks(facts), ...calmRemarks(facts)]
        : []),
      ...metricsRemarks(facts, incidents.length === 0),
    ],
    json: incidents.map(jsonOf),
  };
}

function headlineOf(facts: Facts, incidents: readonly Incident[]): string {
  const count = (state: Incident['state']) =>
    incidents.filter((each) => each.state === state).length;
  const { slowness, history, servers } = facts;
  if (incidents.every(({ isTimed }) => !isTimed)) {
    if (servers.length === 0)
      return 'The saved metrics show slowness, but not when it was or whether it is over.';
    return servers.some((server) => usualReadMillis(server) >= SLOW_MILLIS)
      ? 'The cluster has been slow.'
      : 'The cluster is not slow now, but it has been.';
  }
  const { start, end } = spanOf([slowness ?? [], history ? measuredPeriodOf(facts) : []].flat());
  const sources = [slowness ? 'server logs' : [], history ? 'metrics' : []].flat().join(' and ');
  let state = ['It is over.', 'Both are over.'][incidents.length - 1] ?? 'All are over.';
  if (count('unknown') > 0)
    state = `No later ${slowness ? 'line' : 'scrape in this period'} shows whether ${incidents.length > 1 ? 'the last one' : 'it'} is over.`;
  if (count('ongoing') > 0) state = `${many(count('ongoing'), 'is', 'are')} still going on.`;
  const zone = /[+-]\d\d:\d\d$/.exec(timeText(end))?.[0] ?? '';
  return `${many(incidents.length, 'incident')} in ${durationText(end - start)} of ${sources}. ${state} Times are in UTC${zone}.`;
}

/** Returns an incident as one finding, with all its causes. */
export function findingOf(incident: Incident): Verdict {
  const { causes, effects } = incident;
  const [first, ...others] = causes;
  return {
    id: first.id,
    title: first.title,
    evidence: [
      ...first.evidence,
      ...others.flatMap(({ title, evidence }) => [`Also: ${title}`, ...evidence]),
      ...normalTexts(incident),
      ...effects,
    ],
    next: groupBy(
      causes.flatMap(({ next }) => next),
      ({ text }) => text,
    ).map(([step]) => step),
  };
}

/** Says which of the usual suspects were measured, and did not stand out. */
export function normalTexts({ comparison: { normal } }: Incident): string[] {
  const texts = normal.map(
    ({ signal, during }) => `${SIGNALS[signal].label} (${valueText(during, SIGNALS[signal].unit)})`,
  );
  if (texts.length === 0) return [];
  return [
    `${normal.every(({ before }) => before === undefined) ? 'low' : 'low or as before'}: ${texts.join(', ')}`,
  ];
}

/** Describes the worst of several incidents with the same causes, and says when the others were. */
function entryOf([worst, ...others]: readonly [Incident, ...Incident[]], now: number): Verdict {
  const { start, end, isTimed } = worst;
  const finding = findingOf(worst);
  const when = isTimed
    ? `${momentText(start, now)} to ${momentText(end, start)}`
    : `At some time${start < end ? ` since ${momentText(start, now)}` : ''}`;
  const starts = others.map((other) => other.start).sort((a, b) => a - b);
  const times = starts.slice(-MAX_OTHER_TIMES).map((time) => momentText(time, now));
  const again = `this is the worst of ${others.length + 1} such incidents; ${starts.length > times.length ? 'the latest others' : 'also'} at ${times.join(', ')}`;
  return {
    ...finding,
    title: `${when}: ${finding.title}`,
    evidence: [...finding.evidence, ...(others.length > 0 ? [again] : [])],
  };
}

/** Says what the metrics cover. They are searched for slowness and a full database only. */
function calmMetricsRemarks(facts: Facts): string[] {
  const { start, end } = measuredPeriodOf(facts);
  const scraped = tracksOf(facts).filter(({ history }) => history !== undefined);
  const saved = tracksOf(facts).filter(({ totals, server }) => totals && !server);
  const texts: string[] = [];
  if (facts.history !== undefined && start < end) {
    texts.push(
      `No incident found in ${durationText(end - start)} of metrics of ${namesText(scraped)}, read every ${durationText(facts.history.stepMillis)}.`,
    );
  }
  if (saved.length > 0) {
    texts.push(
      `No slowness found in the saved metrics of ${namesText(saved)}. They are totals, in which a short incident does not show, nor an alarm before etcd 3.6.`,
    );
  }
  return texts;
}

/** Says what logs without an incident do have. */
function calmRemarks({ slowness, atMillis }: Facts): string[] {
  if (slowness === undefined) return [];
  const { start, end, members } = slowness;
  if (start > end) {
    const first = Math.min(...members.map(({ firstTime }) => firstTime));
    const last = Math.max(...members.map(({ lastTime }) => lastTime));
    return [
      `The server logs have no line in the chosen period. They run from ${momentText(first, atMillis)} to ${momentText(last, atMillis)}.`,
    ];
  }
  const count = sum(members.flatMap(({ slowRequests }) => slowRequests));
  if (count === 0) return [];
  return [
    `The server logs have ${many(count, 'slow request')} in ${durationText(end - start)}, in bursts too brief for an incident, or during restarts.`,
  ];
}

/** Says what the metrics have counted that is no incident by itself. */
function metricsRemarks(facts: Facts, isCalm: boolean): string[] {
  const { start = 0, end = 0 } = facts.history ?? {};
  return tracksOf(facts).flatMap(({ name, history, sample }) => {
    const slowNow = sample ? new Span(sample, 0, 1).increase('slowRequests') : 0;
    const intervals = history ? intervalsOf(history, start, end) : [];
    const restarts = intervals.filter(({ hasRestart }) => hasRestart);
    const running = intervals.filter(({ hasRestart }) => !hasRestart);
    const countOf = (column: Column): number =>
      sum(running.map((span) => either(span.increase(column), 0)));
    const [slow, elections, last] = [
      countOf('slowRequests'),
      countOf('elections'),
      restarts.at(-1),
    ];
    const gaps = gapsAmong(intervals, facts.history);
    const parts = [
      isCalm &&
        !history &&
        slowNow > 0 &&
        `${many(slowNow, 'slow request')} while the doctor watched`,
      isCalm && slow > 0 && many(slow, 'slow request'),
      isCalm && elections > 0 && many(elections, 'change of leader', 'changes of leader'),
      last &&
        `${many(restarts.length, 'restart')}, the last at ${momentText(1000 * last.highest('startTime'), facts.atMillis)}`,
      gaps.length > 0 && gapsText(gaps, facts.atMillis),
    ].filter(Boolean);
    return parts.length === 0 ? [] : `The metrics of ${name} show ${parts.join(', ')}.`;
  });
}

function jsonOf(incident: Incident): object {
  const { start, end, isTimed, state, members, costMillis, causes, effects, requests } = incident;
  return {
    start: new Date(start).toISOString(),
    end: new Date(end).toISOString(),
    timed: isTimed,
    state,
    members,
    slow_seconds: isTimed ? Math.round(costMillis) / 1000 : undefined,
    changes: incident.comparison.changes.map(({ signal, member, before, during }) => {
      const { group, label, unit } = SIGNALS[signal];
      return { signal, group, description: label, unit, member, before, during };
    }),
    causes,
    effects,
    requests: requests.map((shape) => ({
      description: shapeText(shape),
      operation: shape.operation,
      prefix: shape.prefix,
      large: shape.isHeavy,
      count: shape.durations.count,
      total_seconds: Math.round(shape.durations.total) / 1000,
      total_bytes: shape.bytes,
      clients: shape.clients,
    })),
  };
}

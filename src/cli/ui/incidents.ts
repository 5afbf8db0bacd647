import { durationText } from '../../base/period.js';
import type { Facts } from '../../tools/doctor/facts.js';
import type { Comparison } from '../../tools/doctor/incident.js';
import { SIGNALS } from '../../tools/doctor/series/signals.js';
import { shapeText, valueText } from '../../tools/doctor/slowness/causes/wording.js';
import { lanesOf } from '../../tools/doctor/slowness/lanes.js';
import { findingOf, normalTexts, shownIncidents } from '../../tools/doctor/slowness/summary.js';
import type { MemberEvent } from '../../tools/doctor/slowness-facts.js';
import type { Verdict } from '../../tools/doctor/verdict.js';
import type { Mark, ShownIncident, SlowRequests } from './page/api.js';

/* Turns the doctor's incidents and its digest of the server logs into the Health view's data. */

const MARKS: Partial<Record<MemberEvent['kind'], Mark['kind']>> = {
  election: 'election',
  start: 'start',
  defragmentation: 'defragmentation',
  snapshot: 'snapshot',
};

export function incidentsForPage(facts: Facts, verdicts: readonly Verdict[]): ShownIncident[] {
  return shownIncidents(facts, verdicts).map((incident) => {
    const { start, end, isTimed, state, causes } = incident;
    const requests = incident.requests.map((shape) => ({
      description: shapeText(shape),
      isLarge: shape.isHeavy,
      count: shape.durations.count,
      total: durationText(shape.durations.total),
      longest: durationText(shape.durations.max),
    }));
    return {
      ...findingOf(incident),
      start: Math.floor(start),
      end,
      isTimed,
      state,
      requests,
      causes,
      effects: [...normalTexts(incident), ...incident.effects],
      plot: plotOf(incident.comparison),
    };
  });
}

function plotOf({ start, end, changes }: Comparison): ShownIncident['plot'] {
  const rows = changes.map(({ signal, member, before, during, points }) => {
    const { label, unit, group } = SIGNALS[signal];
    return {
      label,
      member,
      isSymptom: group === 'symptom',
      before: before === undefined ? '' : valueText(before, unit),
      during: valueText(during, unit),
      peak: valueText(Math.max(0, ...points.map(Number)), unit),
      points,
    };
  });
  return { start, end, rows };
}

export function slowRequestsForPage(facts: Facts): SlowRequests | undefined {
  const chart = lanesOf(facts);
  if (chart === undefined) return undefined;
  const { start, end } = chart;
  const lanes = chart.lanes.map(({ track, counts }) => ({
    name: track.name,
    counts,
    marks: (facts.slowness?.events ?? []).flatMap((event) => {
      const kind = MARKS[event.kind];
      // A member that has just started learns of the leader, which need not be a new one.
      const isNoChange = kind === 'election' && event.formerLeaderId === undefined;
      if (event.member !== track.logAt || event.end < start || kind === undefined || isNoChange)
        return [];
      return { kind, time: Math.max(event.start, start) };
    }),
  }));
  return { start, end, lanes };
}

/** Says what clients suffered during an incident, and what else happened meanwhile. */

import { many } from '../../../base/counted.js';
import { durationText } from '../../../base/period.js';
import { CHANGE_FACTOR } from '../series/baseline.js';
import { sum } from '../series/numbers.js';
import { either } from '../series/signals.js';
import { Span } from '../series/span.js';
import type { Tally } from '../slowness-facts.js';
import type { Scene, Witness } from './causes/scene.js';
import { clockText, gapsText, namesText, shapeText } from './causes/wording.js';
import { byCost, longestRequestIn, measureOf, merged, requestsIn } from './digest/tally.js';
import { groupBy } from './digest/time-slots.js';
import { slowReadsOf } from './evidence/probes.js';

const MAX_NAMED_VICTIMS = 3;
/** The longest that the kubelet waits before it starts a crashed container again. */
const RESTART_DELAY_MILLIS = 300_000;
const SNAPSHOT_LEAD_MILLIS = 60_000;

export function effectsOf(scene: Scene): string[] {
  const { witnesses } = scene;
  const all = merged(witnesses.map(({ tally }) => tally));
  return [
    ...loggedRequests(witnesses, all),
    ...countedRequests(witnesses),
    ...witnesses.flatMap(requestsNow),
    ...elections(scene),
    ...witnesses.flatMap((witness) => coincidences(scene, witness)),
  ];
}

function loggedRequests(witnesses: readonly Witness[], all: Tally): string[] {
  const hit = witnesses.filter(({ tally }) => requestsIn(tally) > 0);
  if (hit.length === 0) return [];
  const count = sum(hit.map(({ tally }) => requestsIn(tally)));
  const failed = measureOf(all, 'failure').count;
  const failures = failed === 0 ? '' : `; at least ${many(failed, 'request')} failed or timed out`;
  const victims = byCost(all.shapes)
    .filter(({ isHeavy, storeMillis, durations }) => !isHeavy && storeMillis < durations.total / 2)
    .slice(0, MAX_NAMED_VICTIMS)
    .map((shape) => `${shapeText(shape)} (${durationText(shape.durations.total)})`);
  return [
    `${namesText(hit)} logged ${many(count, 'slow request')}, of up to ${durationText(longestRequestIn(all))}${failures}`,
    ...(victims.length === 0
      ? []
      : [`small requests that waited, by total time: ${victims.join(', ')}`]),
  ];
}

function countedRequests(witnesses: readonly Witness[]): string[] {
  const unlogged = witnesses.filter(
    ({ source, tally }) => source === 'history' && requestsIn(tally) === 0,
  );
  const kinds = [
    ['slowRequests', 'slow request'],
    ['failedRequests', 'failed request'],
  ] as const;
  return kinds.flatMap(([column, noun]) => {
    const hit = unlogged.filter(
      ({ during, before }) => during[column] > CHANGE_FACTOR * either(before[column], 0),
    );
    const count = sum(hit.map(({ span }) => span.increase(column)));
    return count === 0 ? [] : `${namesText(hit)} counted ${many(count, noun)}`;
  });
}

function requestsNow({ name, live, sample }: Witness): string[] {
  if (live?.isOverloaded) return [`${name} has a leader, but did not answer the doctor in time`];
  const reads = slowReadsOf(live);
  if (reads.length === 0) return [];
  const count = sample ? new Span(sample, 0, 1).increase('slowRequests') : 0;
  const counted = count > 0 ? `, and it counted ${many(count, 'slow request')} meanwhile` : '';
  return [`the doctor's reads at ${name} took up to ${durationText(Math.max(...reads))}${counted}`];
}

function elections({ witnesses, start }: Scene): string[] {
  const events = witnesses
    .flatMap((witness) => witness.events)
    .filter(({ formerLeaderId, end }) => formerLeaderId !== undefined && end >= start);
  if (events.length === 0) {
    const scraped = witnesses.filter(
      ({ source, span }) => source === 'history' && !span.hasRestart,
    );
    const count = Math.max(0, ...scraped.map(({ span }) => either(span.increase('elections'), 0)));
    return count === 0 ? [] : [many(count, 'leader election')];
  }
  const terms = groupBy(events, ({ term }) => term).length;
  const longest = Math.max(...events.map((event) => event.end - event.start));
  const leaderless = longest < 1000 ? '' : `; a member had no leader for ${durationText(longest)}`;
  return [`${many(terms, 'leader election')}${leaderless}`];
}

function coincidences({ start, end }: Scene, { name, events, span, gaps }: Witness): string[] {
  const texts = gaps.length === 0 ? [] : [`the metrics of ${name} have ${gapsText(gaps, start)}`];
  const snapshot = events.find(
    (event) => event.kind === 'snapshot' && Math.abs(start - event.start) <= SNAPSHOT_LEAD_MILLIS,
  );
  if (snapshot !== undefined) {
    texts.push(`${name} began to send a snapshot to a client at ${clockText(snapshot.start)}`);
  }
  const crash = events.find(
    (event) => event.kind === 'crash' && event.end <= end + RESTART_DELAY_MILLIS,
  );
  const stop = events.find(({ kind }) => kind === 'stop');
  if (crash !== undefined) {
    texts.push(`${name} started again at ${clockText(crash.end)}, and had logged no shutdown`);
  } else if (stop !== undefined) {
    texts.push(`${name} was shut down at ${clockText(stop.start)}`);
  } else if (span.hasRestart) {
    texts.push(`${name} started again at ${clockText(1000 * span.highest('startTime'))}`);
  }
  return texts;
}

/** Says what may have caused an incident whose cause was not measured, and what would decide. */

import { many } from '../../../../base/counted.js';
import type { Cause, Comparison } from '../../incident.js';
import { FSYNCS, ROUND_TRIPS } from '../../series/readings.js';
import { SIGNALS } from '../../series/signals.js';
import type { Tally } from '../../slowness-facts.js';
import { byCost, measureOf, merged } from '../digest/tally.js';
import { hadFastDisk } from './disk.js';
import {
  MAJOR_SHARE,
  type Scene,
  shareOf,
  unsyncedSince,
  type Witness,
  wasBusy,
  wasIdle,
} from './scene.js';
import { clockText, namesText, rangeText, shapeText, valueText } from './wording.js';

/** Requests only waited if Raft took this part of their time. */
const WAITING_SHARE = 0.8;
const UNKNOWN = 'the evidence does not show why';

export function unexplained(scene: Scene, comparison: Comparison): Cause {
  const { witnesses, isAlone } = scene;
  const all = merged(witnesses.map(({ tally }) => tally));
  // etcd measures round trips only every 30 s, so they can miss a link that a scrape finds full.
  const hasFastLinks = witnesses.every(
    (each) => each.during.roundTrip < SIGNALS.roundTrip.floor && !hadSlowScrapes(each),
  );
  const hasTimeouts = measureOf(all, 'peerTimeout').count > 0;
  const candidates = [
    ...(witnesses.every(hadFastDisk) ? [] : ['a slow disk']),
    'a lack of CPU',
    ...(isAlone || (hasFastLinks && !hasTimeouts) ? [] : ['the network between the members']),
    ...(witnesses.every((each) => wasIdle(scene, each)) ? [] : ["the clients' load"]),
    ...(witnesses.some(({ during }) => during.slowWatchers >= SIGNALS.slowWatchers.floor)
      ? ['watchers that replay a long history']
      : []),
    ...suspectRequests(scene, all),
  ];
  const requestMillis = measureOf(all, 'read').total + measureOf(all, 'write').total;
  const haveWaited = measureOf(all, 'raftWait').total / requestMillis >= WAITING_SHARE;
  const busy = witnesses.filter((each) => wasBusy(scene, each));
  const change = largestChange(comparison);
  return {
    id: 'slow-requests',
    title: `Requests were slow${change ? ` while ${change}` : `, and ${UNKNOWN}`}`,
    confidence: 'unknown',
    evidence: [
      ...(haveWaited ? ['they spent their time waiting for Raft, not on their own work'] : []),
      ...(busy.length > 0 ? [`${namesText(busy)} used a lot of CPU meanwhile`] : []),
      ...witnesses.flatMap((witness) => clues(scene, witness)),
      `${change ? `${UNKNOWN}; ` : ''}candidates: ${candidates.join(', ')}`,
    ],
    next: [{ text: decidingStep(scene) }],
  };
}

/** Names the signal that has changed most, without calling it the cause. */
function largestChange({ changes }: Comparison): string | undefined {
  for (const { signal, member, before, during } of changes) {
    const { group, label, unit } = SIGNALS[signal];
    if (group === 'symptom' || before === undefined) continue;
    const change = `from ${valueText(before, unit)} to ${valueText(during, unit)}`;
    return `${member}'s ${label} ${during > before ? 'rose' : 'fell'} ${change}`;
  }
  return undefined;
}

function hadSlowScrapes({ during, before }: Witness): boolean {
  return during.scrape - before.scrape >= SIGNALS.scrape.floor;
}

/** Returns the requests that took long by themselves, but may only have waited for a lock. */
function suspectRequests(scene: Scene, { shapes }: Tally): string[] {
  return byCost(shapes)
    .filter(({ operation, isHeavy, durations, storeMillis }) => {
      const millis = isHeavy && operation !== 'list' ? durations.total : storeMillis;
      return shareOf(scene, millis) >= MAJOR_SHARE;
    })
    .slice(0, 1)
    .map((shape) =>
      shape.operation === 'revoke'
        ? 'the end of a lease with very many keys'
        : `the ${shapeText(shape)}`,
    );
}

/** Returns what narrows the search, but has several possible causes. */
function clues(scene: Scene, witness: Witness): string[] {
  const { name, tally } = witness;
  const unsynced = unsyncedSince(witness);
  const gaps = measureOf(tally, 'heartbeatGap');
  const timeouts = measureOf(tally, 'peerTimeout').count;
  const texts: string[] = [];
  if (unsynced !== undefined)
    texts.push(
      `${name} completed no WAL fsync after ${clockText(unsynced)}: its disk hung, or it got no entries`,
    );
  if (shareOf(scene, gaps.total) >= MAJOR_SHARE) {
    texts.push(
      `${name}, the leader, sent no heartbeat for ${rangeText(gaps)}, ${many(gaps.count, 'time')}`,
    );
  }
  if (hadSlowScrapes(witness)) {
    texts.push(
      `the metrics of ${name} took ${valueText(witness.during.scrape, 'seconds')} to scrape: its process was starved or busy, or its link was full`,
    );
  }
  if (timeouts > 1)
    texts.push(
      `${name} lost contact with peers: ${many(timeouts, 'connection')} timed out or found no route`,
    );
  return texts;
}

/** Asks only for a source that the user has not given. */
function decidingStep(scene: Scene): string {
  const { facts, witnesses, isAlone } = scene;
  if (facts.slowness === undefined && facts.logs === undefined) {
    return "Add every member's server log with --log: it has the slow requests themselves, with their keys and clients";
  }
  if (witnesses.some((each) => wasBusy(scene, each))) {
    return 'The process was busy, so find out what its clients began to do at that time';
  }
  if (witnesses.some(({ source }) => source === 'history' || source === 'sample')) {
    return "Look at the CPU use, throttling, memory pressure and network traffic of the members' machines at that time";
  }
  if (facts.history === undefined) {
    const network = isAlone ? '' : `, ${ROUND_TRIPS} a slow network`;
    return `Check the metrics from that time: ${FSYNCS} shows a slow disk${network}, and process_cpu_seconds_total the load. Add --prometheus, and the doctor reads them`;
  }
  return 'The metrics that were read do not cover this incident. If Prometheus has that time, choose a period that includes it';
}

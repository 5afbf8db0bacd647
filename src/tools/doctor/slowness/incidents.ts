/** Finds the incidents in whatever is at hand: server logs, a history of metrics, a live sample, totals. */

import { many } from '../../../base/counted.js';
import { DAY, durationText, SECOND } from '../../../base/period.js';
import type { Facts } from '../facts.js';
import type { Incident } from '../incident.js';
import { sum } from '../series/numbers.js';
import { overlapOf, type Period, spanOf } from '../series/runs.js';
import { either, SIGNALS, stalledFsyncsIn, stalledSecondsIn } from '../series/signals.js';
import { Span } from '../series/span.js';
import type { Episode } from '../slowness-facts.js';
import { explain } from './causes/explain.js';
import { type Scene, sceneOf } from './causes/scene.js';
import { comparisonOf } from './comparison.js';
import { costOf, MAX_EPISODES } from './digest/collector.js';
import { talliesByMember } from './digest/severity.js';
import { byCost, merged } from './digest/tally.js';
import { effectsOf } from './effects.js';
import { NOTABLE_SHARE, SLOW_MILLIS } from './evidence/probes.js';
import { hasSlowSyncs, isSlowNow, slowSecondsIn } from './evidence/symptoms.js';
import { type Track, tracksOf } from './evidence/tracks.js';
import { quotaIncidents } from './full-database.js';
import { lastScrapeOf, measuredPeriods, reachesPresent } from './measured-periods.js';
import { withRecurrence } from './recurrence.js';

/** An episode that ended this shortly before the logs were read may not have ended at all. */
const JUST_NOW_MILLIS = 3000;
/** If members are slow now, an episode that ended this recently is the same incident. */
const RECENT_MILLIS = 120_000;
/** The next of a series of bursts is awaited for this many times the usual lull. */
const LULL_TOLERANCE = 1.5;
const SCRAPE_JITTER_MILLIS = 50;
/** The doctor probes for this long. */
const SAMPLE_MILLIS = 3000;
/** Metrics only estimate the slow time. Logs that have less than this part of it have missed the rest. */
const LOGGED_SHARE = 0.25;
/** Totals alone tell of an incident from this number of slow requests on. */
const MIN_SLOW_SINCE_START = 100;
/** The stalls of a member that hardly anybody has used, as during its start, have delayed nothing. */
const MIN_REQUESTS_IN_USE = 50;
const DAY_SECONDS = DAY / SECOND;

/** A period of slowness, and how far its source reaches. */
interface Sighting extends Episode {
  readonly costMillis: number;
  readonly readAt: number;
  readonly sourceEnd: number;
  /** How long a source can be silent although the slowness goes on. */
  readonly slackMillis: number;
}

interface Findings {
  /** The costliest first. */
  readonly incidents: readonly Incident[];
  /** The number of milder periods that were not examined. */
  readonly omitted: number;
}

const knownFindings = new WeakMap<Facts, Findings>();

export function findingsOf(facts: Facts): Findings {
  const findings = knownFindings.get(facts) ?? find(facts);
  knownFindings.set(facts, findings);
  return findings;
}

export function incidentsOf(facts: Facts): readonly Incident[] {
  return findingsOf(facts).incidents;
}

function find(facts: Facts): Findings {
  const { slowness, history, period } = facts;
  const sightings = sightingsOf(facts).sort((a, b) => b.costMillis - a.costMillis);
  const timed = sightings.flatMap((sighting, rank) => {
    const state = stateOf(facts, sighting);
    if (rank >= MAX_EPISODES && state === 'over') return [];
    return incidentOf(sceneOf(facts, sighting, sighting.costMillis, state === 'ongoing'), state);
  });
  const found = [...withRecurrence(timed), ...spikeIncidents(facts), ...quotaIncidents(facts)];
  if (timed.every(({ state }) => state !== 'ongoing')) found.push(...liveIncidents(facts));
  const hasOnlyTotals = slowness === undefined && history === undefined;
  if (
    found.length === 0 &&
    period?.until === undefined &&
    (hasOnlyTotals || facts.savedMetrics?.length)
  ) {
    found.push(...incidentsSinceStart(facts));
  }
  return {
    incidents: found.sort((a, b) => b.costMillis - a.costMillis),
    omitted: sightings.length - timed.length + (slowness?.omittedEpisodes ?? 0),
  };
}

/** Where logs and metrics have seen the same slowness, the logs have the exact times. */
function sightingsOf(facts: Facts): Sighting[] {
  const { slowness, history, atMillis } = facts;
  const logged =
    slowness?.episodes.map((episode): Sighting => {
      const { readAt, end: sourceEnd } = slowness;
      return {
        ...episode,
        costMillis: costOf(episode),
        readAt,
        sourceEnd,
        slackMillis: JUST_NOW_MILLIS,
      };
    }) ?? [];
  if (history === undefined) return logged;
  const sightings = new Set(logged);
  const lastScrape = lastScrapeOf(history);
  for (const period of measuredPeriods(tracksOf(facts), history)) {
    const same = logged.filter((episode) => overlapOf(episode, period) >= 0);
    if (sum(same.map(({ costMillis }) => costMillis)) >= LOGGED_SHARE * period.costMillis) continue;
    for (const episode of same) sightings.delete(episode);
    sightings.add({
      ...period,
      lullMillis: 0,
      tallies: talliesByMember(
        same.flatMap(({ tallies }) => tallies.map((tally) => ({ member: tally.member, tally }))),
      ),
      events: [...new Set(same.flatMap(({ events }) => events))],
      readAt: reachesPresent(facts) ? lastScrape : atMillis,
      sourceEnd: lastScrape,
      // The members are scraped at different moments of an interval.
      slackMillis: history.stepMillis - SCRAPE_JITTER_MILLIS,
    });
  }
  return [...sightings];
}

function stateOf(facts: Facts, sighting: Sighting): Incident['state'] {
  const { end, lullMillis, readAt, sourceEnd, slackMillis } = sighting;
  const asked = tracksOf(facts).filter(({ server }) => server !== undefined);
  // A log from a clock that is far ahead says nothing about the present either.
  const age = Math.abs(readAt - end);
  const nextBurstMillis = LULL_TOLERANCE * lullMillis;
  if (age < nextBurstMillis) return 'ongoing';
  if (asked.length > 0) {
    const goesOn =
      (age <= RECENT_MILLIS && asked.some(isSlowNow)) ||
      (age <= slackMillis && asked.some(countsMore));
    return goesOn ? 'ongoing' : 'over';
  }
  if (age <= slackMillis) return 'ongoing';
  const isCalmLater =
    sourceEnd - end > Math.max(slackMillis, nextBurstMillis) || isMeasuredCalmAfter(facts, end);
  return isCalmLater ? 'over' : 'unknown';
}

function countsMore({ sample }: Track): boolean {
  const now = sample && new Span(sample, 0, 1);
  if (now === undefined) return false;
  return (
    now.increase('slowRequests') + slowSecondsIn(now) > 0 ||
    1000 * SIGNALS.fsync.valueIn(now) >= SLOW_MILLIS
  );
}

/** Whether the last scrapes of all members are later than a time, and show no slowness. */
function isMeasuredCalmAfter(facts: Facts, time: number): boolean {
  return tracksOf(facts).every(({ history }) => {
    const last = history && new Span(history, history.times.length - 2, history.times.length - 1);
    return last !== undefined && last.start >= time && slowSecondsIn(last) === 0;
  });
}

function incidentOf(scene: Scene, state: Incident['state']): Incident {
  const { start, end, costMillis, witnesses } = scene;
  const hit = witnesses.filter((witness) => {
    const { tally, live, source, span } = witness;
    return (
      tally.end > tally.start ||
      (live && isSlowNow(witness)) ||
      (source === 'history' && slowSecondsIn(span) > 0)
    );
  });
  const comparison = comparisonOf(scene);
  return {
    start,
    end,
    isTimed: true,
    state,
    members: hit.map(({ name }) => name),
    costMillis,
    comparison,
    causes: explain(scene, comparison),
    effects: effectsOf(scene),
    requests: byCost(merged(witnesses.map(({ tally }) => tally)).shapes),
  };
}

/** Any busy member has short spikes, so they are a finding only if one cause accounts for them. */
function spikeIncidents(facts: Facts): Incident[] {
  const { spikes, end: logEnd = 0 } = facts.slowness ?? {};
  if (spikes === undefined) return [];
  const { count, start, end } = spikes;
  const haveStopped = logEnd - end > (LULL_TOLERANCE * (end - start)) / (count - 1);
  // Metrics of such a long period are means, in which the spikes vanish.
  const scene = sceneOf({ ...facts, history: undefined }, spikes, costOf(spikes), false);
  const incident = incidentOf(scene, haveStopped ? 'over' : 'unknown');
  if (incident.causes[0].confidence === 'unknown') return [];
  const effect = `it came in ${many(count, 'short spike')}, of ${durationText(costOf(spikes) / count)} on average`;
  return [{ ...incident, effects: [effect, ...incident.effects] }];
}

function liveIncidents(facts: Facts): Incident[] {
  if (!tracksOf(facts).some(isSlowNow)) return [];
  const period: Period = { start: facts.atMillis - SAMPLE_MILLIS, end: facts.atMillis };
  // The logs were read before the sample, when this may have been too brief for an episode.
  const { latest, readAt = 0 } = facts.slowness ?? {};
  const isSame = latest !== undefined && Math.abs(readAt - latest.end) <= JUST_NOW_MILLIS;
  const scene = isSame
    ? sceneOf(
        facts,
        { ...latest, ...spanOf([latest, period]) },
        Math.max(SAMPLE_MILLIS, costOf(latest)),
        true,
      )
    : sceneOf(facts, period, SAMPLE_MILLIS, true);
  return [incidentOf(scene, 'ongoing')];
}

/** Totals still tell that something has happened, but not when. */
function incidentsSinceStart(facts: Facts): Incident[] {
  const hit = tracksOf(facts).flatMap(({ name, totals, server }) => {
    if (totals === undefined || !hasSuffered(totals, server === undefined)) return [];
    const slow = either(totals.increase('slowRequests'), 0);
    const stalls = either(stalledFsyncsIn(totals), 0);
    const counts = [
      slow > 0 && many(slow, 'slow request'),
      stalls > 0 && `${many(stalls, 'WAL fsync')} of over 1 s`,
    ].filter(Boolean);
    const uptime = totals.seconds > 0 ? ` in the ${durationText(1000 * totals.seconds)}` : '';
    const effect = `${name} has counted ${counts.join(' and ') || 'slow WAL fsyncs'}${uptime} since it started`;
    const costMillis =
      1000 * Math.max(either(slowSecondsIn(totals), (slow * SLOW_MILLIS) / 1000), stalls, 1);
    return { name, effect, costMillis, start: either(totals.start, totals.end), end: totals.end };
  });
  if (hit.length === 0) return [];
  const period: Period = { start: facts.atMillis, end: facts.atMillis };
  const costMillis = Math.max(...hit.map((each) => each.costMillis));
  const sources = [facts.slowness ? [] : '--log', facts.history ? [] : '--prometheus'].flat();
  const hint = sources.length > 0 ? `; ${sources.join(' or ')} shows when it was` : '';
  return [
    {
      ...incidentOf(
        sceneOf(facts, period, costMillis, false),
        facts.servers.length > 0 ? 'over' : 'unknown',
      ),
      ...spanOf(hit),
      isTimed: false,
      members: hit.map(({ name }) => name),
      effects: [...hit.map(({ effect }) => effect), `these totals have no timestamps${hint}`],
    },
  ];
}

/** @param isSaved whether there is no sample, which would show how the disk is now */
function hasSuffered(totals: Span, isSaved: boolean): boolean {
  const slow = totals.increase('slowRequests');
  const requests = either(totals.increase('reads'), 0) + either(totals.increase('writes'), 0);
  // One stall a day is worth knowing. In months of running, any member collects a few.
  const days = either(totals.seconds / DAY_SECONDS, 0);
  const wasInUse = slow > 0 || requests >= MIN_REQUESTS_IN_USE || isSaved;
  return (
    slow >= Math.max(MIN_SLOW_SINCE_START, NOTABLE_SHARE * requests) ||
    (slow > 0 && totals.increase('defragmentationSeconds') >= Math.max(1, days)) ||
    (wasInUse && stalledSecondsIn(totals) >= Math.max(2, days)) ||
    (isSaved && hasSlowSyncs(totals))
  );
}

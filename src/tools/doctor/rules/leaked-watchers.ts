/**
 * The doctor's rule for watchers that nobody cancels. They come too slowly for `runawayWatcher`, so
 * they show only in their number, or in its history.
 */

import { many } from '../../../base/counted.js';
import { durationText, MINUTE } from '../../../base/period.js';
import type { Facts, ServerFacts } from '../facts.js';
import { answering, serverName } from '../member-state.js';
import { openStreams, total } from '../series/metrics.js';
import type { MemberSeries } from '../series/series.js';
import type { Rule, Step } from '../verdict.js';
import { hasTooManyWatches, MANY_WATCHES, trafficStep } from './clients.js';
import { clientName, largestClient, limitSteps } from './limit-steps.js';

/**
 * An API server has a few hundred watchers. Without its cache it has one for each Secret of each
 * node, but then the cluster has more keys than that.
 */
const TOO_MANY = { watchers: 10_000, perKey: 2 };
/** A client has one stream for all its watchers. Many clients that watch the same keys are no leak. */
const WATCHERS_PER_STREAM = 1000;
/** Growth is steady if the lowest number rises from each of some parts of a period to the next. */
const GROWTH = { parts: 5, millis: 30 * MINUTE, watchers: 1000, factor: 1.5 };
/** The least share of the whole growth in each step. Clients that move from another member make one step. */
const STEP_SHARE = 0.1;
const SHOWN_CLIENTS = 3;

export const leakedWatchers: Rule = (facts) => {
  // Other rules name these members.
  const servers = answering(facts).filter(
    (server) =>
      !hasTooManyWatches(server) &&
      (largestClient(server, 'watchers')?.watchers ?? 0) < MANY_WATCHES,
  );
  const crowded = servers.filter((server) => crowdOf(server)?.isOfFewClients);
  const growth = (facts.history?.members ?? facts.savedMetrics ?? []).flatMap(growthText);
  if (crowded.length + growth.length === 0) return [];
  const [first] = crowded;
  const evidence = crowded.flatMap((server) => [crowdText(facts, server), ...clientTexts(server)]);
  const title = first ? 'A few clients have very many watchers' : 'The watchers keep growing';
  return [
    { id: 'leaked-watchers', title, evidence: [...evidence, ...growth], next: stepsFor(first) },
  ];
};

/** Mentions very many watchers that may well belong to as many clients. */
export function watcherNotes(facts: Facts): readonly string[] {
  return answering(facts)
    .filter((server) => crowdOf(server)?.isOfFewClients === false && !hasTooManyWatches(server))
    .map(
      (server) =>
        `${crowdText(facts, server)}; unless you have that many clients, one leaks watchers`,
    );
}

interface Crowd {
  readonly watchers: number;
  readonly keys: number;
  readonly streams: number | undefined;
  readonly isOfFewClients: boolean;
}

/** Returns undefined unless the watchers are out of proportion to the keys. */
function crowdOf({ metrics }: ServerFacts): Crowd | undefined {
  const samples = metrics?.last ?? {};
  const watchers = total(samples, 'etcd_debugging_mvcc_watcher_total') ?? 0;
  const keys = total(samples, 'etcd_debugging_mvcc_keys_total');
  if (keys === undefined || watchers < Math.max(TOO_MANY.watchers, TOO_MANY.perKey * keys))
    return undefined;
  const streams = openStreams(samples, 'Watch');
  const isOfFewClients = streams !== undefined && watchers >= WATCHERS_PER_STREAM * streams;
  return { watchers, keys, streams, isOfFewClients };
}

function crowdText(facts: Facts, server: ServerFacts): string {
  const { watchers, keys, streams } = crowdOf(server) as Crowd;
  const inStreams = streams === undefined ? '' : ` in ${many(streams, 'watch stream')}`;
  return `${serverName(facts, server)} has ${many(watchers, 'watcher')}${inStreams}, and ${many(keys, 'key')}`;
}

/** An etcdkit member counts the watchers of each client. Of etcd, only the connections are known. */
function clientTexts(server: ServerFacts): string[] {
  const largest = largestClient(server, 'watchers');
  if (largest) return [`${clientName(largest)} has ${many(largest.watchers, 'watcher')}`];
  const programs = (server.clients ?? []).flatMap(({ process }) =>
    // etcd is its own JSON gateway's client.
    process && process.name !== 'etcd' ? `${process.name} (process ${process.id})` : [],
  );
  const shown = [...new Set(programs)].slice(0, SHOWN_CLIENTS);
  return shown.length === 0 ? [] : [`among its clients on this machine: ${shown.join(', ')}`];
}

function stepsFor(server: ServerFacts | undefined): Step[] {
  const text =
    'Make the client cancel each watch that it no longer reads, or watch one prefix in place of many keys. Its restart ends its watchers';
  const limits = server ? limitSteps(server, 'watchers') : [];
  return limits.length > 0
    ? [{ text }, ...limits]
    : [trafficStep(server?.endpoint ?? ''), { text }];
}

/** Judges the last run of a member, because a restart ends all its watchers. */
function growthText({ name, times, readings }: MemberSeries): string[] {
  const { watchers = [], startTime = [] } = readings;
  const started = 1000 * (startTime.findLast((seconds) => seconds !== null) ?? 0);
  const points = times.flatMap((time, at) => {
    const count = watchers[at] ?? undefined;
    return count === undefined || time < started ? [] : { time, count };
  });
  const millis = (points.at(-1)?.time ?? 0) - (points[0]?.time ?? 0);
  if (millis < GROWTH.millis || points.length < GROWTH.parts) return [];
  const border = (part: number): number => Math.round((part * points.length) / GROWTH.parts);
  const lows = Array.from({ length: GROWTH.parts }, (_, part) =>
    Math.min(...points.slice(border(part), border(part + 1)).map(({ count }) => count)),
  );
  const [from = 0, to = 0] = [lows[0], lows.at(-1)];
  const isSteady = lows
    .slice(1)
    .every((low, at) => low - (lows[at] ?? 0) >= STEP_SHARE * (to - from));
  if (!isSteady || to < Math.max(from + GROWTH.watchers, GROWTH.factor * from)) return [];
  const now = many(points.at(-1)?.count ?? 0, 'watcher');
  return [
    `${name}: ${now}, after a steady rise from ${from.toLocaleString('en-US')} in ${durationText(millis)}`,
  ];
}

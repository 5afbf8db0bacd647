/** Joins the sources by member: its log, its server, Prometheus and saved metrics. */

import type { Facts, ServerFacts } from '../../facts.js';
import { answering, nameOf, serverName } from '../../member-state.js';
import { historyWithLag, sampleWithLag } from '../../series/lag.js';
import { type MetricsWindow, memberIdOf } from '../../series/metrics.js';
import { READING_NAMES, READINGS } from '../../series/readings.js';
import { type Series, seriesOf } from '../../series/series.js';
import { Span } from '../../series/span.js';
import type { LoggedMember } from '../../slowness-facts.js';

/** All that was recorded about one member. */
export interface Track {
  readonly name: string;
  memberId: string | undefined;
  /** The position of its log in the digest. */
  logAt?: number;
  server?: ServerFacts;
  history?: Series;
  /** The doctor's own first and last reading of its metrics. */
  sample?: Series | undefined;
  /** Its counters from the start of its process to their last reading, with no times in between. */
  totals?: Span | undefined;
}

const knownTracks = new WeakMap<Facts, readonly Track[]>();

/** Returns the tracks, ordered by name. */
export function tracksOf(facts: Facts): readonly Track[] {
  const tracks = knownTracks.get(facts) ?? joinSources(facts);
  knownTracks.set(facts, tracks);
  return tracks;
}

function joinSources(facts: Facts): Track[] {
  const tracks = serverTracks(facts);
  const add = (parts: readonly Track[]): void => {
    const free = new Set(tracks);
    const isOnlyMember = parts.length === 1 && free.size === 1 && isAlone(facts);
    for (const { name, memberId, ...sources } of parts) {
      const same = [...free].find((track) =>
        memberId && track.memberId
          ? memberId === track.memberId
          : isOnlyMember || track.name === name,
      );
      if (same === undefined) {
        tracks.push({ name, memberId, ...sources });
        continue;
      }
      free.delete(same);
      Object.assign(same, sources, { memberId: same.memberId ?? memberId });
    }
  };
  const logs = facts.slowness?.members ?? [];
  add(logs.map((log, logAt) => ({ name: logName(log, logs), memberId: log.memberId, logAt })));
  const histories = facts.history?.members ?? [];
  add(
    histories.map((each) => ({
      name: each.name,
      memberId: each.memberId,
      history: historyWithLag(each, histories),
    })),
  );
  const pages = facts.savedMetrics ?? [];
  add(pages.map((each) => ({ name: each.name, memberId: each.memberId, totals: totalsOf(each) })));
  return tracks.sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
}

/** Whether the cluster is known to have only one member. */
export function isAlone({ members, slowness, history }: Facts): boolean {
  if (members.length > 0) return members.length === 1;
  if (slowness?.members.length === 1 && slowness.members[0]?.isAlone) return true;
  return history?.members.length === 1 && history.members[0]?.readings.roundTrips === undefined;
}

function serverTracks(facts: Facts): Track[] {
  // A member that is too busy to tell its status may still have told its metrics.
  const overloaded = facts.servers.filter(({ isOverloaded }) => isOverloaded);
  const servers = [...answering(facts), ...overloaded];
  // The samples begin together. That of a member whose metrics stopped answering ends earlier.
  const start =
    facts.atMillis - 1000 * Math.max(...servers.map(({ metrics }) => metrics?.seconds ?? 0));
  const samples = servers.map(({ metrics }) => metrics && sampleOf(metrics, start));
  const together = samples
    .slice(0, answering(facts).length)
    .filter((sample) => sample !== undefined);
  return servers.map((server, at) => {
    const memberId = server.memberId ?? memberIdOf(server.metrics?.last ?? {});
    const member = facts.members.find(({ id }) => id === memberId);
    const sample = samples[at];
    return {
      name: member === undefined ? serverName(facts, server) : nameOf(member),
      memberId,
      server,
      sample: sample && together.includes(sample) ? sampleWithLag(sample, together) : sample,
      totals: sample && totalsOf(sample),
    };
  });
}

export function sampleOf({ seconds, first, last }: MetricsWindow, start = 0): Series {
  return seriesOf('', [
    { time: start, samples: first },
    { time: start + 1000 * seconds, samples: last },
  ]);
}

/** Returns the span from the start of a process, when all counters were zero, to its last point. */
export function totalsOf({ times, readings }: Series): Span {
  const columns = READING_NAMES.map((name) => [
    name,
    [READINGS[name].isCounter ? 0 : null, readings[name]?.at(-1) ?? null],
  ]);
  const start = 1000 * (readings.startTime?.at(-1) ?? Number.NaN);
  const end = times.at(-1) ?? Number.NaN;
  // Without a start that lies before the end there are still counts and means, but no rates.
  const ends = [start < end ? start : Number.NaN, end];
  return new Span({ times: ends, readings: Object.fromEntries(columns) }, 0, 1);
}

/** Names the member of a log: by its own name, or else by its pod, host or file. */
function logName(log: LoggedMember, logs: readonly LoggedMember[]): string {
  if (log.name !== undefined) return log.name;
  if (log.source === '-') return log.memberId ?? 'the member';
  const stemOf = ({ source }: LoggedMember): string =>
    source.replace(/^.*[\\/]/, '').replace(/\.(log|txt|json)\b.*$/, '');
  const alike = logs.filter((other) => stemOf(other) === stemOf(log));
  return alike.length > 1 || /^\d*$/.test(stemOf(log)) ? log.source : stemOf(log);
}

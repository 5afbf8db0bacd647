/**
 * The facts about slowness: a digest of what server logs record, and the times of the doctor's own
 * requests. Times are in ms since 1970, and durations in ms.
 */

import type { Series } from './series/series.js';

/** How long the doctor's own requests to one member took. */
export interface LatencyProbes {
  /** Requests that need neither the disk nor another member, but only a running process. */
  readonly localMillis: readonly number[];
  /** Linearizable reads, which need a round trip between the leader and a quorum. */
  readonly linearizableMillis: readonly number[];
}

/** The durations of some occurrences. */
export interface Durations {
  count: number;
  total: number;
  min: number;
  max: number;
}

/** What a member has logged a duration for. */
export type Measure =
  /** Slow reads, with all that they waited for. */
  | 'read'
  /** Slow writes of the member's own clients, from their traces. */
  | 'write'
  /** Writes that were slow to apply, after they had been committed. */
  | 'apply'
  /** Lines `request stats`, which repeat the slowest reads and writes. */
  | 'call'
  /** Requests that timed out, were given up by their client, or lost their leader. */
  | 'failure'
  /** The part of slow requests that was spent waiting for Raft. */
  | 'raftWait'
  | 'fsync'
  /** The times between two heartbeats, if the second was late. */
  | 'heartbeatGap'
  /** Those of `fsync` and `heartbeatGap` during which the process is known to have run. */
  | 'fsyncWhileRunning'
  | 'heartbeatGapWhileRunning'
  /** Confirmations of reads that the leader did not give in time. They have no duration. */
  | 'lateReadIndex'
  /** Connections to peers that timed out. The duration is the time since the one before. */
  | 'peerTimeout'
  /** Compactions during which a request was slow, and the slow time within them. */
  | 'compaction'
  | 'slowInCompaction';

export type Operation = 'get' | 'list' | 'count' | 'write' | 'delete' | 'revoke' | 'authenticate';

/** Slow requests that differ only in the names of single keys. */
export interface RequestShape {
  readonly operation: Operation;
  /** What the keys begin with. Undefined if there are no keys, or their names are left out. */
  readonly prefix: string | undefined;
  readonly isPaginated: boolean;
  /** Whether these requests are large enough to take their time themselves. Others only waited. */
  readonly isHeavy: boolean;
  readonly durations: Durations;
  /** The part of the durations that traces show as waiting for Raft. */
  waitMillis: number;
  /** The part that traces show as spent in the store. */
  storeMillis: number;
  /** The sum of the sizes of the responses or, for writes, of the values. */
  bytes: number;
  /** The most keys that one of them returned. */
  maxKeys: number;
  /** The most keys in the range of one of them; 0 if that was not logged. */
  rangeKeys: number;
  /** When the first and the last one ended. */
  first: number;
  last: number;
  /** The addresses of some of the clients. */
  readonly clients: string[];
}

/** What one member has logged about slowness during some time. */
export interface Tally {
  start: number;
  end: number;
  /** For how long at least one slow request was under way. */
  slowMillis: number;
  readonly measures: Partial<Record<Measure, Durations>>;
  /** The shapes that cost the most time. */
  readonly shapes: RequestShape[];
}

/** Something that a member did, or that happened to it. */
export interface MemberEvent {
  readonly kind:
    | 'election'
    | 'start'
    | 'stop'
    /** A start that no shutdown came before. It begins at the last line of the earlier run. */
    | 'crash'
    | 'defragmentation'
    | 'snapshot'
    | 'compaction'
    | 'quota';
  /** The position in {@link SlownessFacts.members}. */
  readonly member: number;
  readonly start: number;
  end: number;
  /** Whether the log has its beginning, but not its end. */
  isUnfinished?: boolean;
  /** The address of the client that asked for it. */
  client?: string;
  /** The size of a snapshot or the quota, or what a defragmentation has freed. */
  bytes?: number;
  /** For an election. The former leader is missing if the member knew none. */
  readonly leaderId?: string;
  readonly formerLeaderId?: string | undefined;
  readonly term?: number;
}

/** A period of slowness that is too long or too severe to be normal. */
export interface Episode {
  readonly start: number;
  readonly end: number;
  /** The usual time without slow requests within it, if they came in bursts, and otherwise 0. */
  readonly lullMillis: number;
  readonly tallies: readonly (Tally & { readonly member: number })[];
  /** What each log has counted before, during and after it, in the order of the members. */
  readonly series?: readonly Series[];
  /** The events during it, and just before it. */
  readonly events: readonly MemberEvent[];
}

/** The part of the database that was in use after a compaction. */
export interface DatabaseSize {
  readonly atMillis: number;
  readonly usedBytes: number;
}

export interface LoggedMember {
  /** Undefined if the log does not have the member's start. */
  readonly name: string | undefined;
  readonly memberId: string | undefined;
  /** The pod, host or file. */
  readonly source: string;
  /** Whether the log shows that the cluster has no other member. */
  readonly isAlone: boolean;
  readonly quotaBytes: number | undefined;
  /** The latest ones, oldest first. */
  readonly compactions: readonly DatabaseSize[];
  readonly firstTime: number;
  readonly lastTime: number;
  /** The numbers of slow requests in equal parts of the period. */
  readonly slowRequests: readonly number[];
}

/** The limits of `--since` and `--until`. */
export interface TimeRange {
  readonly since?: number | undefined;
  readonly until?: number | undefined;
}

/** The digest of all server logs. Its size does not depend on theirs. */
export interface SlownessFacts {
  /** The part of the chosen period that the logs cover. */
  readonly start: number;
  readonly end: number;
  /** When the logs were read. They say nothing about later times. */
  readonly readAt: number;
  readonly members: readonly LoggedMember[];
  readonly episodes: readonly Episode[];
  /** The bursts that are too brief for an episode, taken together. Undefined if they are few. */
  readonly spikes?: (Episode & { readonly count: number }) | undefined;
  /** The last slow moments, if they are no episode. They may be the beginning of one. */
  readonly latest?: Episode | undefined;
  /** The number of milder episodes that did not fit. */
  readonly omittedEpisodes: number;
  /** The latest events, for a chart. */
  readonly events: readonly MemberEvent[];
}

/** Leaves out the names of keys, for `--bundle`. */
export function withoutPrefixes(facts: SlownessFacts): SlownessFacts {
  const unnamed = <Each extends Episode>(episode: Each): Each => ({
    ...episode,
    tallies: episode.tallies.map((tally) => ({
      ...tally,
      shapes: tally.shapes.map((shape) => ({ ...shape, prefix: undefined })),
    })),
  });
  const { episodes, spikes, latest } = facts;
  return {
    ...facts,
    episodes: episodes.map(unnamed),
    ...(spikes && { spikes: unnamed(spikes) }),
    ...(latest && { latest: unnamed(latest) }),
  };
}

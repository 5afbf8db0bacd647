/** Digests the records of server logs into the facts about slowness, in bounded memory. */

import type { Period } from '../../series/runs.js';
import type { LogRecord, MemberLog } from '../../server-log/record.js';
import type { Episode, SlownessFacts, TimeRange } from '../../slowness-facts.js';
import { type Line, translated } from './capnslog.js';
import { episodesOf } from './episodes.js';
import { loggedSeries } from './logged-series.js';
import { MemberEvents } from './member-events.js';
import { clientOf, MemberRequests } from './member-requests.js';
import { measureOf, requestsIn } from './tally.js';
import { TimeSlots } from './time-slots.js';

/** The resolution of charts. */
const COLUMNS = 120;
export const MAX_EPISODES = 200;
const MAX_CHARTED_EVENTS = 1000;

interface Member {
  readonly requests: MemberRequests;
  readonly events: MemberEvents;
  /** The last record. If it is cut off, it has not been digested yet. */
  last?: LogRecord;
}

type LineKind = 'slow apply' | 'trace' | 'call' | 'other';

export class SlownessCollector {
  readonly #since: number;
  readonly #until: number;
  readonly #timeSlots = new TimeSlots();
  readonly #members = new Map<MemberLog, Member>();

  constructor({ since = 0, until = Number.POSITIVE_INFINITY }: TimeRange = {}) {
    this.#since = since;
    this.#until = until;
  }

  /** @returns whether the record is about a single request, and so of no use to other readers */
  add(record: LogRecord, log: MemberLog): boolean {
    // In the journal, etcd 3.4's lines have no head of their own.
    if (record.format === 'plain' && record.program !== 'etcd') return false;
    const line = record.format === 'zap' ? record : translated(record);
    const kind = kindOf(line.message);
    const member = this.#memberOf(log);
    const { last } = member;
    // A cut line counts, unless it is a piece of the line before or after it.
    if (record.isCut && last?.text.startsWith(record.text)) return kind !== 'other';
    if (last?.isCut && !record.text.startsWith(last.text)) this.#digestCutLine(member);
    member.last = record;
    if (!record.isCut) this.#digest(member, line, kind, record.time);
    return kind !== 'other';
  }

  /**
   * Ends the collection. Returns undefined if no log has a line of etcd with a time.
   * @param readAt when the logs were read
   */
  finish(readAt: number): SlownessFacts | undefined {
    const members = [...this.#members];
    for (const [, member] of members) {
      this.#digestCutLine(member);
      member.requests.settleCompaction();
    }
    const times = members.flatMap(([log]) => [log.firstTime ?? [], log.lastTime ?? []].flat());
    if (times.length === 0) return undefined;
    const { slots } = this.#timeSlots;
    const first = Math.min(...times, slots[0]?.tally.start ?? Number.POSITIVE_INFINITY);
    const start = Math.max(first, this.#since);
    const end = Math.min(Math.max(...times), this.#until);
    const events = members.flatMap(([, { events }]) => events.all).sort((a, b) => a.end - b.end);
    const { episodes, spikes, latest } = episodesOf(slots, events);
    const worst = new Set(
      episodes.toSorted((a, b) => costOf(b) - costOf(a)).slice(0, MAX_EPISODES),
    );
    // The last one may still be going on.
    const kept = episodes.filter((each) => worst.has(each) || each === episodes.at(-1));
    const seriesMakers = members.map(([log, member], at) => {
      const tallies = slots.filter((slot) => slot.member === at).map(({ tally }) => tally);
      const covered = { start: Math.max(log.firstTime ?? start, start), end };
      const { all } = member.events;
      return (episode: Episode) => loggedSeries(episode, tallies, all, covered);
    });
    return {
      start,
      end,
      readAt,
      members: members.map(([log, member], at) => ({
        name: log.name,
        memberId: log.memberId,
        source: log.origin ?? log.sources.at(-1) ?? '-',
        isAlone: member.events.isAlone,
        quotaBytes: member.events.quotaBytes,
        compactions: member.events.compactions,
        firstTime: log.firstTime ?? start,
        lastTime: log.lastTime ?? end,
        slowRequests: columnsOf(
          slots.filter((slot) => slot.member === at),
          ({ tally }) => requestsIn(tally),
          { start, end },
        ),
      })),
      episodes: kept.map((each) => ({ ...each, series: seriesMakers.map((make) => make(each)) })),
      ...(spikes && { spikes }),
      ...(latest && { latest }),
      omittedEpisodes: episodes.length - kept.length,
      events: events
        .filter((event) => event.end >= start && event.start <= end)
        .slice(-MAX_CHARTED_EVENTS),
    };
  }

  #digestCutLine(member: Member): void {
    const { last } = member;
    if (last?.isCut) this.#digest(member, last, kindOf(last.message), last.time);
  }

  #digest({ requests, events }: Member, line: Line, kind: LineKind, time?: number): void {
    if (time === undefined || time > this.#until) return;
    // Earlier lines still tell who leads, and what is under way when the period begins.
    if (kind === 'other') events.add(line, time);
    else events.servedAt(time);
    if (time < this.#since) return;
    if (kind === 'slow apply') requests.addSlowApply(line, time);
    else if (kind === 'trace') requests.addTrace(line, time);
    else if (kind === 'other') requests.addOther(line, time);
    else {
      const method = line.field('response type') ?? '';
      if (method.endsWith('/Defragment')) events.defragmentedFor(clientOf(line));
      else requests.addCall(line, method, time);
    }
  }

  #memberOf(log: MemberLog): Member {
    const known = this.#members.get(log);
    if (known !== undefined) return known;
    const at = this.#members.size;
    const requests = new MemberRequests((time, millis) =>
      this.#timeSlots.tallyAt(at, time, millis),
    );
    const member = { requests, events: new MemberEvents(at) };
    this.#members.set(log, member);
    return member;
  }
}

function kindOf(message: string): LineKind {
  if (message === 'apply request took too long') return 'slow apply';
  if (message === 'request stats') return 'call';
  return message === 'trace' || message.startsWith('trace[') ? 'trace' : 'other';
}

/** Returns for how many ms the member that was hit hardest was slow. */
export function costOf({ tallies }: Episode): number {
  const costs = tallies.flatMap((tally) => [
    tally.slowMillis,
    measureOf(tally, 'fsync').total,
    measureOf(tally, 'heartbeatGap').total,
  ]);
  return Math.max(0, ...costs);
}

/** Spreads the requests of each slot evenly over the columns that it touches, as whole numbers. */
export function columnsOf<T extends Period>(
  slots: readonly T[],
  requestsOf: (slot: T) => number,
  { start, end }: Period,
): number[] {
  const columns: number[] = Array(COLUMNS).fill(0);
  const columnAt = (time: number): number => {
    const column = Math.floor((COLUMNS * (time - start)) / Math.max(end - start, 1));
    return Math.min(Math.max(column, 0), COLUMNS - 1);
  };
  for (const slot of slots) {
    const first = columnAt(slot.start);
    const width = columnAt(slot.end) - first + 1;
    const upTo = (at: number): number => Math.round((requestsOf(slot) * at) / width);
    for (let at = 0; at < width; at++) {
      columns[first + at] = (columns[first + at] ?? 0) + upTo(at + 1) - upTo(at);
    }
  }
  return columns;
}

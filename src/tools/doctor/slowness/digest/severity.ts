/**
 * Decides whether some slots of a log are an incident, or only what a healthy cluster shows too.
 * Every test is a lower limit on a sum or a maximum, so more slow requests never make it milder.
 */

import { MINUTE } from '../../../../base/period.js';
import type { MemberEvent, RequestShape, Tally } from '../../slowness-facts.js';
import { longestRequestIn, measureOf, merged, requestsIn } from './tally.js';
import { groupBy, type Slot } from './time-slots.js';

/** The default election timeout. etcd logs an fsync from this duration on. */
export const STALL_MILLIS = 1000;
/** Slowness below both limits is only a busy moment. */
export const BRIEF = { costMillis: 5000, longestMillis: 2000 };
/** Requests that are under way when a member is shut down wait for up to about this long. */
export const RESTART_MILLIS = 15_000;
/** Slow requests that are mild at each moment count if so many come within this time. */
const FREQUENT = { requests: 100, withinMillis: 100 * MINUTE };
/** Each takes several times its size in memory, so they are a danger before they are slow. */
const HEAVY_LISTS = { count: 3, bytes: 100e6 };
/** A read asks again every 500 ms, so these add up to more than a busy moment. */
const LATE_READ_INDEXES = 10;

/** Judges slots that follow each other closely. */
export function isSerious(slots: readonly Slot[], events: readonly MemberEvent[]): boolean {
  const all = merged(slots.map(({ tally }) => tally));
  const isDisrupted = events.some(({ kind }) => kind === 'crash' || kind === 'defragmentation');
  if (hasStall(all)) return true;
  return talliesByMember(withoutRestarts(slots, events)).some((tally) => {
    const hasHarmed = isDisrupted || measureOf(tally, 'failure').count > 0;
    return (
      longestRequestIn(tally) >= (hasHarmed ? STALL_MILLIS : BRIEF.longestMillis) ||
      Math.max(tally.slowMillis, measureOf(tally, 'heartbeatGap').total) >= BRIEF.costMillis ||
      measureOf(tally, 'lateReadIndex').count >= LATE_READ_INDEXES
    );
  });
}

/** Judges slots that are far apart, and ordered by their start. */
export function isFrequent(slots: readonly Slot[]): boolean {
  const tallies = talliesByMember(slots);
  if (merged(tallies).shapes.some(isHeavyListing)) return true;
  if (tallies.every(({ slowMillis }) => slowMillis < BRIEF.costMillis)) return false;
  const recent: Tally[] = [];
  let requests = 0;
  return slots.some(({ tally }) => {
    while (recent[0] && recent[0].start < tally.start - FREQUENT.withinMillis) {
      requests -= requestsIn(recent[0]);
      recent.shift();
    }
    recent.push(tally);
    requests += requestsIn(tally);
    return requests >= FREQUENT.requests;
  });
}

/** Leaves out the waiting after an orderly shutdown, and before a new process knows the leader. */
export function withoutRestarts(slots: readonly Slot[], events: readonly MemberEvent[]): Slot[] {
  const stops = events.filter(({ kind }) => kind === 'stop');
  const joins = events.filter(({ kind, formerLeaderId }) => kind === 'election' && !formerLeaderId);
  return slots.filter(({ member, tally }) => {
    const isWithin = (from: number, to: number): boolean => tally.start >= from && tally.end <= to;
    return !(
      stops.some(({ start }) => isWithin(start - BRIEF.costMillis, start + RESTART_MILLIS)) ||
      joins.some(
        (join) =>
          join.member === member && isWithin(join.end - RESTART_MILLIS, join.end + STALL_MILLIS),
      )
    );
  });
}

export function talliesByMember(
  slots: readonly Pick<Slot, 'member' | 'tally'>[],
): (Tally & { readonly member: number })[] {
  return groupBy(slots, ({ member }) => member).map((own) => ({
    ...merged(own.map(({ tally }) => tally)),
    member: own[0].member,
  }));
}

function hasStall(all: Tally): boolean {
  const tookLong = ({ isHeavy, operation, durations }: RequestShape): boolean =>
    isHeavy && operation !== 'write' && durations.max >= STALL_MILLIS;
  return (
    measureOf(all, 'fsync').count > 0 ||
    measureOf(all, 'heartbeatGap').max >= BRIEF.longestMillis ||
    all.shapes.some((shape) => tookLong(shape) || isHeavyListing(shape))
  );
}

function isHeavyListing({
  operation,
  isHeavy,
  isPaginated,
  durations,
  bytes,
}: RequestShape): boolean {
  const isMuch = durations.count >= HEAVY_LISTS.count && bytes >= HEAVY_LISTS.bytes;
  return operation === 'list' && isHeavy && !isPaginated && isMuch;
}

import { HOUR, type Period, totalMillis, without } from '../../base/period.js';
import { isInFuture } from './backup-order.js';
import { withoutDoubtful } from './doubt.js';
import { keyText } from './manifest.js';
import { type Chain, completeMillis, firstRevisionOf, lastMillis } from './segments/chain.js';
import { restorableChains, type StoreTimeline } from './timelines.js';

/*
 * Sums up what a store can restore, for `backup list`, `backup verify --window` and the metrics.
 *
 * A *span* is a range of revisions of which none is missing, together with the period in which the
 * cluster had them. For example, one chain restores the revisions 80 to 150 and the next 140 to
 * 160, so they form the span 80 to 160. A chain that restores 170 to 200 begins a second span.
 */

/**
 * A backup follower makes a new full backup after a pause of more than an hour
 * (`following/backup-choice.ts`). So a period of more than this length without recorded times within
 * one chain cannot be a pause, and must be a jump of the clock.
 */
const JUMP_MILLIS = 2 * HOUR;

/** The times for which a chain has the cluster's states. */
interface Coverage extends Period {
  readonly chain: Chain;
  /** The parts of the period for which it is not known which revision the cluster had when. */
  readonly untimed: readonly Period[];
}

/** Consecutive states of a cluster, each of which can be restored. */
export interface Span extends Period {
  /** The number of the span's timeline. */
  readonly timeline: number;
  /** The place of that timeline among those that the store has now, from 0. */
  readonly history: number;
  /**
   * The first revision that can be restored. The cluster may have had it before `fromMillis`,
   * because a full backup contains all revisions since the last compaction.
   */
  readonly fromRevision: number;
  readonly toRevision: number;
  /** The states of these periods can be chosen only by revision, as no times were recorded. */
  readonly untimed: readonly Period[];
  /** The backups that have the states, without what is damaged, doubtful or archived. */
  readonly chains: readonly Chain[];
}

/**
 * Returns the spans of a store, oldest first. The revisions between two spans cannot be restored.
 */
export function spansOf(
  timelines: readonly Pick<StoreTimeline, 'number' | 'chains'>[],
  nowMillis: number,
): Span[] {
  return timelines.flatMap((timeline, history) => {
    const chains = withoutDoubtful(restorableChains(timeline));
    const place = new Map(chains.map((chain, at) => [chain, at]));
    const covered = new Map(coveredTimes(chains).map((each) => [each.chain, each]));
    return consecutive(chains).map((group) => {
      const inOrder = group.toSorted((a, b) => (place.get(a) ?? 0) - (place.get(b) ?? 0));
      return spanOf(
        { history, timeline: timeline.number },
        inOrder.flatMap((chain) => covered.get(chain) ?? []),
        nowMillis,
      );
    });
  });
}

/** The part of a span that can be restored with one encryption key. */
interface KeySpan extends Span {
  /** See {@link keyText}. */
  readonly key: string;
}

/**
 * Splits a span by the encryption key that each part needs, oldest first. A part is left out if
 * another part has all its states. So one stray backup for another key does not make that key look
 * necessary.
 */
export function keySpans({ chains, timeline }: Span, nowMillis: number): KeySpan[] {
  const keys = new Set(chains.map(({ manifest }) => keyText(manifest)));
  const parts = [...keys].flatMap((key) => {
    const own = chains.filter(({ manifest }) => keyText(manifest) === key);
    return spansOf([{ number: timeline, chains: own }], nowMillis).map((span) => ({
      ...span,
      key,
    }));
  });
  // Of two equal parts, the first stays.
  const isNeedless = (part: Span, at: number): boolean =>
    parts.some(
      (other, otherAt) => includes(other, part) && (otherAt < at || !includes(part, other)),
    );
  return parts
    .filter((part, at) => !isNeedless(part, at))
    .sort((a, b) => a.fromMillis - b.fromMillis);
}

/** Whether a span has all revisions and times of another. */
function includes(outer: Span, inner: Span): boolean {
  if (outer.fromRevision > inner.fromRevision || outer.toRevision < inner.toRevision) return false;
  const timed = without(outer, outer.untimed);
  return without(inner, [...inner.untimed, ...timed]).length === 0;
}

/** Groups the chains between which no revision is missing. */
function consecutive(chains: readonly Chain[]): Chain[][] {
  const groups: Chain[][] = [];
  let reached = Number.NEGATIVE_INFINITY;
  for (const chain of chains.toSorted((a, b) => firstRevisionOf(a) - firstRevisionOf(b))) {
    if (firstRevisionOf(chain) > reached + 1) groups.push([]);
    groups.at(-1)?.push(chain);
    reached = Math.max(reached, chain.end.revision);
  }
  return groups;
}

/** Returns the span of some chains between which no revision is missing. */
function spanOf(
  place: Pick<Span, 'history' | 'timeline'>,
  covered: readonly Coverage[],
  nowMillis: number,
): Span {
  const chains = covered.map(({ chain }) => chain);
  const fromRevision = Math.min(...chains.map(firstRevisionOf));
  const toRevision = Math.max(...chains.map(({ end }) => end.revision));
  const ends = chains.filter(({ end }) => end.revision === toRevision).map(lastMillis);
  const past = ends.filter((millis) => !isInFuture(millis, nowMillis));
  const untilMillis = Math.max(...(past.length > 0 ? past : ends));
  // A backup that is dated after the end of the span was made while a clock was ahead, so its date
  // cannot be the start of the span.
  const starts = chains.map(({ manifest }) => completeMillis(manifest));
  const fromMillis = starts.find((millis) => millis <= untilMillis) ?? untilMillis;
  const timed = covered.flatMap((each) => without(each, each.untimed));
  const untimed = without({ fromMillis, untilMillis }, timed);
  return { ...place, fromRevision, toRevision, fromMillis, untilMillis, untimed, chains };
}

/** Returns for each chain of a history from when until when it has the cluster's states. */
export function coveredTimes(history: readonly Chain[]): Coverage[] {
  const repeats = repeatedPeriods(history);
  let furthest: Chain | undefined;
  return history.map((chain, at) => {
    const { manifest, end } = chain;
    // A chain normally covers the time from the end of its full backup. But if the segments of an
    // earlier chain had already reached this backup's revision, the cluster had that revision when
    // the last of those segments was written, which may be earlier.
    const hasReached =
      furthest !== undefined &&
      furthest.end.revision >= manifest.revision &&
      furthest.segments.at(-1)?.isBehind === false;
    const reached = furthest && hasReached ? furthest.untilMillis : Number.POSITIVE_INFINITY;
    if (chain.segments.length > 0 && end.revision >= (furthest?.end.revision ?? 0))
      furthest = chain;
    const fromMillis = Math.min(reached, completeMillis(manifest));
    const untilMillis = lastMillis(chain);
    const untimed = [
      ...chain.untimed,
      // A snapshot lacks the changes that were made while it was being stored. Until segments cover
      // that period, it is unknown which revision the cluster had at which time in it.
      { fromMillis: chain.untilMillis, untilMillis },
      ...repeats.filter(({ first }) => first > at),
    ];
    return { chain, fromMillis, untilMillis, untimed };
  });
}

/**
 * Returns the periods that occur twice, because a clock was set back. If the clock goes from 12:00
 * back to 11:00, then 11:30 stands for two states. It is taken to mean the state after the clock
 * was set back, even if the store no longer has that state. `first` is the index of the first
 * backup after the clock was set back.
 */
function repeatedPeriods(history: readonly Chain[]): (Period & { readonly first: number })[] {
  const dates = history.map(({ manifest }) => completeMillis(manifest));
  return dates.flatMap((fromMillis, first) => {
    const before = dates[first - 1] ?? fromMillis;
    if (!isInFuture(before, fromMillis)) return [];
    // The clock counts as set back only if the next backup is dated early too. A single backup with
    // an early date may just be misdated.
    if ((dates[first + 1] ?? before) >= before) return [];
    const later = history.slice(first);
    const jumps = later.flatMap(({ untimed }) =>
      untimed.filter((at) => totalMillis([at]) > JUMP_MILLIS),
    );
    const untilMillis = Math.max(...later.map(lastMillis));
    const passed = without({ fromMillis, untilMillis }, jumps);
    return passed.map((period) => ({ ...period, first }));
  });
}

/** Says what lies between two spans. */
export function gapText(before: Span, after: Span): string {
  if (before.history !== after.history) return 'the cluster was restored or replaced';
  const [first, last] = [before.toRevision + 1, after.fromRevision - 1];
  return `${first === last ? `revision ${first} is` : `revisions ${first} to ${last} are`} missing`;
}

import { isInFuture } from './backup-order.js';
import { keyText } from './manifest.js';
import { HOUR, isoText, lengthText, type Period, totalMillis, without } from './period.js';
import { type Chain, completeMillis, firstRevisionOf, lastMillis } from './segments/chain.js';

/** After a pause this long a follower makes a full backup, so a longer one is a jump of its clock. */
const JUMP_MILLIS = 2 * HOUR;

/** The times for which a chain has the cluster's states. */
interface Coverage extends Period {
  readonly chain: Chain;
  /** The exceptions. */
  readonly untimed: readonly Period[];
}

/** Consecutive states of a cluster, each of which can be restored. */
export interface Span extends Period {
  /** The number of its history, from 0. Equal revisions mean equal states only within one. */
  readonly history: number;
  /** May be older than `fromMillis`: a full backup has the states since the last compaction. */
  readonly fromRevision: number;
  readonly toRevision: number;
  /** The states of these periods can be chosen only by revision, because nobody saw their times. */
  readonly untimed: readonly Period[];
  /** The backups that have the states, without what is damaged or archived. */
  readonly chains: readonly Chain[];
}

/** Returns what can be restored, oldest first. What lies between two spans cannot. */
export function spansOf(histories: readonly (readonly Chain[])[], nowMillis: number): Span[] {
  return histories.flatMap((all, history) => {
    const chains = all.flatMap(({ restorable }) => restorable ?? []);
    const place = new Map(chains.map((chain, at) => [chain, at]));
    const covered = new Map(coveredTimes(chains).map((each) => [each.chain, each]));
    return consecutive(chains).map((group) => {
      const inOrder = group.toSorted((a, b) => (place.get(a) ?? 0) - (place.get(b) ?? 0));
      return spanOf(
        history,
        inOrder.flatMap((chain) => covered.get(chain) ?? []),
        nowMillis,
      );
    });
  });
}

/** The states of a span that one key restores. */
interface KeySpan extends Span {
  /** See {@link keyText}. */
  readonly key: string;
}

/**
 * Returns the parts of a span by the key that each needs, oldest first. A part whose states another
 * part has too is left out, so a single backup for another key does not make that key necessary.
 */
export function keySpans({ chains }: Span, nowMillis: number): KeySpan[] {
  const keys = new Set(chains.map(({ manifest }) => keyText(manifest)));
  const parts = [...keys].flatMap((key) => {
    const own = chains.filter(({ manifest }) => keyText(manifest) === key);
    return spansOf([own], nowMillis).map((span) => ({ ...span, key }));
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

function spanOf(history: number, covered: readonly Coverage[], nowMillis: number): Span {
  const chains = covered.map(({ chain }) => chain);
  const fromRevision = Math.min(...chains.map(firstRevisionOf));
  const toRevision = Math.max(...chains.map(({ end }) => end.revision));
  const ends = chains.filter(({ end }) => end.revision === toRevision).map(lastMillis);
  const past = ends.filter((millis) => !isInFuture(millis, nowMillis));
  const untilMillis = Math.max(...(past.length > 0 ? past : ends));
  // A backup from a clock that was ahead does not say when the span begins.
  const starts = chains.map(({ manifest }) => completeMillis(manifest));
  const fromMillis = starts.find((millis) => millis <= untilMillis) ?? untilMillis;
  const timed = covered.flatMap((each) => without(each, each.untimed));
  const untimed = without({ fromMillis, untilMillis }, timed);
  return { history, fromRevision, toRevision, fromMillis, untilMillis, untimed, chains };
}

/** Returns for each chain of a history from when until when it has the cluster's states. */
export function coveredTimes(history: readonly Chain[]): Coverage[] {
  const repeats = repeatedPeriods(history);
  let furthest: Chain | undefined;
  return history.map((chain, at) => {
    const { manifest, end } = chain;
    // If an earlier chain has reached this backup's revision, the cluster had it by then.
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
      // A snapshot lacks the changes that were made while it was stored.
      { fromMillis: chain.untilMillis, untilMillis },
      ...repeats.filter(({ first }) => first > at),
    ];
    return { chain, fromMillis, untilMillis, untimed };
  });
}

/**
 * Returns the periods that have passed again after a clock was set back. Their times mean the
 * backups from the place `first` on, even if those have lost the changes.
 */
function repeatedPeriods(history: readonly Chain[]): (Period & { readonly first: number })[] {
  const dates = history.map(({ manifest }) => completeMillis(manifest));
  return dates.flatMap((fromMillis, first) => {
    const before = dates[first - 1] ?? fromMillis;
    if (!isInFuture(before, fromMillis)) return [];
    // A single backup with an early date says nothing about the time after it.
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

/** What a store is expected to have. */
export interface WindowDemand {
  /** Every state of this period before now. 0 for only the newest. */
  readonly windowMillis: number;
  /** The greatest age of the newest state. */
  readonly maxAgeMillis: number;
}

/** Returns why a store does not meet a demand; nothing if it does. */
export function windowProblems(
  spans: readonly Span[],
  { windowMillis, maxAgeMillis }: WindowDemand,
  nowMillis: number,
): string[] {
  const [newest, before] = [spans.at(-1), spans.at(-2)];
  if (newest === undefined) return ['nothing can be restored'];
  const { fromMillis, untilMillis } = newest;
  if (isInFuture(untilMillis, nowMillis)) {
    return [`the newest state is dated in the future, ${isoText(untilMillis)}: a clock is wrong`];
  }
  const problems: string[] = [];
  const age = nowMillis - untilMillis;
  if (age > maxAgeMillis) {
    problems.push(
      `the newest state is ${lengthText(age)} old, more than ${lengthText(maxAgeMillis)}`,
    );
  }
  if (windowMillis > 0 && fromMillis > nowMillis - windowMillis) {
    const why = before === undefined ? 'there is no earlier backup' : gapText(before, newest);
    const length = lengthText(Math.max(0, nowMillis - fromMillis));
    problems.push(`the states go back ${length}, not ${lengthText(windowMillis)}: ${why}`);
  }
  return problems;
}

/** Says what lies between two spans. */
export function gapText(before: Span, after: Span): string {
  if (before.history !== after.history) return 'the cluster was restored or replaced';
  const [first, last] = [before.toRevision + 1, after.fromRevision - 1];
  return `${first === last ? `revision ${first} is` : `revisions ${first} to ${last} are`} missing`;
}

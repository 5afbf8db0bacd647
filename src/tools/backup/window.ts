import { isInFuture } from './backup-order.js';
import type { Inventory } from './inventory.js';
import { isoText, lengthText } from './period.js';
import { type Chain, furthestOf } from './segments/chain.js';
import { gapText, type Span } from './spans.js';
import { clustersOf } from './timelines/clusters.js';
import { looksReset } from './timelines/reset.js';
import { type StoreTimeline, timelineWith } from './timelines.js';

/* Finds how far back a store has every state that its cluster had, also through restores. */

/** What `backup verify --window` and `--max-age` require of a store. */
export interface WindowDemand {
  /** Every state of this period before now must be restorable. 0 asks only for the newest state. */
  readonly windowMillis: number;
  /** The greatest age of the newest state. */
  readonly maxAgeMillis: number;
}

/** Returns why a store does not meet a demand; nothing if it does. */
export function windowProblems(
  inventory: Inventory,
  { windowMillis, maxAgeMillis }: WindowDemand,
): string[] {
  const { spans, nowMillis } = inventory;
  const newest = spans.at(-1);
  if (newest === undefined) return ['nothing can be restored'];
  const { untilMillis } = newest;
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
  const [oldest = newest] = spansWithin(unbrokenSpans(inventory), windowMillis, nowMillis);
  const { fromMillis } = oldest;
  if (windowMillis > 0 && fromMillis > nowMillis - windowMillis) {
    const before = spans[spans.indexOf(oldest) - 1];
    const why = before === undefined ? 'there is no earlier backup' : gapText(before, oldest);
    const length = lengthText(Math.max(0, nowMillis - fromMillis));
    problems.push(`the states go back ${length}, not ${lengthText(windowMillis)}: ${why}`);
  }
  return problems;
}

/** Returns the last of some spans, and as many before it as a window needs. */
export function spansWithin(
  spans: readonly Span[],
  windowMillis: number,
  nowMillis: number,
): Span[] {
  if (windowMillis === 0) return spans.slice(-1);
  const first = spans.findLastIndex(({ fromMillis }) => fromMillis <= nowMillis - windowMillis);
  return spans.slice(Math.max(0, first));
}

/**
 * Returns a span, after the earlier ones from which only restores separate it. The dropped states of
 * an abandoned timeline count too, because `--time` restores them.
 * @param newest default: the newest of the store
 */
export function unbrokenSpans(inventory: Inventory, newest?: Span): Span[] {
  const { timelines } = inventory;
  const spans = spansAcrossRestores(inventory, newest);
  const last = spans.at(-1);
  // A cluster that has come back empty stays an alarm until it is restored.
  if (last && looksReset(timelines, timelineOf(last, timelines))) return [last];
  const first = spans.findLastIndex((span) => !beginsAtRestore(span, timelines));
  return spans.slice(Math.max(0, first));
}

/** Like {@link unbrokenSpans}, whether or not the first states after each restore are stored. */
export function spansAcrossRestores(
  { chains, timelines, spans }: Inventory,
  newest: Span | undefined = spans.at(-1),
): Span[] {
  if (newest === undefined) return [];
  const own = timelineOf(newest, timelines);
  const cluster = new Set(clustersOf(chains).find((each) => each.includes(own.chains[0] as Chain)));
  const earlier = timelines
    .slice(0, timelines.indexOf(own))
    .filter((timeline) => cluster.has(timeline.chains[0] as Chain));
  const found: [Span, ...Span[]] = [newest];
  for (const timeline of earlier.reverse()) {
    const hasGap = spans.find((span) => span.timeline === found[0].timeline) !== found[0];
    const end = furthestOf(timeline.chains)?.end.revision;
    const last = spans.find((span) => span.timeline === timeline.number && span.toRevision === end);
    if (hasGap || last === undefined) break;
    found.unshift(last);
  }
  return found;
}

/** Whether a span is known to have every state since the restore that began its timeline. */
function beginsAtRestore(span: Span, timelines: readonly StoreTimeline[]): boolean {
  const { branch, bumped_to = 0 } = (timelineOf(span, timelines).chains[0] as Chain).manifest;
  return span.fromRevision <= Math.max(branch?.revision ?? 0, bumped_to) + 1;
}

function timelineOf({ chains }: Span, timelines: readonly StoreTimeline[]): StoreTimeline {
  return timelineWith(timelines, chains[0] as Chain);
}

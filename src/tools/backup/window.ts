import { HOUR, isoText, lengthText } from '../../base/period.js';
import { isInFuture } from './backup-order.js';
import { hasLostEnd, type Inventory, lastDoubtWarning } from './inventory.js';
import { hasUnknownAge } from './manifest.js';
import type { Chain } from './segments/chain.js';
import { gapText, type Span } from './spans.js';
import { clustersOf } from './timelines/clusters.js';
import { looksReset } from './timelines/reset.js';
import { recordedBranch, type StoreTimeline, timelineWith } from './timelines.js';

/* Finds how far back a store has every state that its cluster had, also through restores. */

/** The greatest age of the newest state, if the user has not given one. */
export const DEFAULT_MAX_AGE_MILLIS = HOUR;

/** What `backup verify --window` and `--max-age` require of a store. */
export interface WindowDemand {
  /** Every state of this period before now must be restorable. 0 asks only for the newest state. */
  readonly windowMillis: number;
  /**
   * The greatest age of the newest state, now and at each restore within the window. Nothing tells
   * whether the cluster was down before a restore, or only its backup.
   */
  readonly maxAgeMillis: number;
}

interface SpanChoice {
  /** The span to begin with. Default: the newest of the store. */
  readonly newest?: Span;
  /** What the spans are for, if that is known. */
  readonly demand?: WindowDemand | undefined;
}

/** Returns why a store does not meet a demand; nothing if it does. */
export function windowProblems(inventory: Inventory, demand: WindowDemand): string[] {
  const { windowMillis, maxAgeMillis } = demand;
  const { spans, nowMillis } = inventory;
  const newest = spans.at(-1);
  const doubt = lastDoubtWarning(inventory);
  if (newest === undefined) return [doubt ?? 'nothing can be restored'];
  const { untilMillis } = newest;
  if (isInFuture(untilMillis, nowMillis)) {
    return [`the newest state is dated in the future, ${isoText(untilMillis)}: a clock is wrong`];
  }
  const problems: string[] = [];
  const age = nowMillis - untilMillis;
  if (age > maxAgeMillis) {
    const stale = `the newest state is ${lengthText(age)} old, more than ${lengthText(maxAgeMillis)}`;
    problems.push(doubt === undefined ? stale : `${stale}; ${doubt}`);
  } else if (newest.chains.slice(-1).some(({ manifest }) => hasUnknownAge(manifest))) {
    problems.push('the age of the newest snapshot is not known: a copy renews the time of a file');
  }
  if (windowMillis === 0) return problems;
  const current = inventory.timelines.at(-1) as StoreTimeline;
  if (current.number !== newest.timeline)
    problems.push(`no backup of timeline ${current.number} can be restored`);
  const { spans: unbroken, limit } = unbrokenSpans(inventory, { demand });
  const [{ fromMillis } = newest] = spansWithin(unbroken, windowMillis, nowMillis);
  if (fromMillis > nowMillis - windowMillis) {
    const length = lengthText(Math.max(0, nowMillis - fromMillis));
    problems.push(`the states go back ${length}, not ${lengthText(windowMillis)}: ${limit}`);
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
 * Returns a span, after the earlier ones from which only restores separate it, and the `limit` that
 * keeps them from going further back. The dropped states of an abandoned timeline count too, because
 * `--time` restores them.
 */
export function unbrokenSpans(
  inventory: Inventory,
  { newest, demand }: SpanChoice = {},
): { readonly spans: Span[]; readonly limit: string } {
  const { maxAgeMillis = DEFAULT_MAX_AGE_MILLIS, windowMillis } = demand ?? {};
  // A window must not lie wholly within a pause.
  const maxPauseMillis = Math.min(maxAgeMillis, windowMillis || maxAgeMillis);
  const spans = spansAcrossRestores(inventory, newest);
  for (let at = spans.length - 1; at > 0; at--) {
    const limit = restoreGap(inventory, spans[at - 1] as Span, spans[at] as Span, maxPauseMillis);
    if (limit !== undefined) return { spans: spans.slice(at), limit };
  }
  const [oldest] = spans;
  return { spans, limit: (oldest && gapBefore(inventory, oldest)) ?? 'there is no earlier backup' };
}

/** Says what precedes a span; undefined if the store has nothing older. */
function gapBefore(inventory: Inventory, span: Span): string | undefined {
  const before = inventory.spans[inventory.spans.indexOf(span) - 1];
  return before ? gapText(before, span) : lostBackupText(inventory, undefined, span);
}

/** Returns the last spans of a cluster, back to the latest gap within one of its timelines. */
export function spansAcrossRestores(
  { chains, spans }: Inventory,
  newest: Span | undefined = spans.at(-1),
): Span[] {
  if (newest === undefined) return [];
  const isIn = (cluster: readonly Chain[], span: Span): boolean =>
    cluster.some(({ manifest }) => manifest === span.chains[0]?.manifest);
  const cluster = clustersOf(chains).find((each) => isIn(each, newest)) ?? [];
  const found = [newest];
  for (const span of spans.slice(0, spans.indexOf(newest)).reverse()) {
    if (span.timeline === found[0]?.timeline) break;
    if (isIn(cluster, span)) found.unshift(span);
  }
  return found;
}

/** Says which states may be missing between the spans on both sides of a restore. */
function restoreGap(
  inventory: Inventory,
  before: Span,
  after: Span,
  maxPauseMillis: number,
): string | undefined {
  const { timelines, spans } = inventory;
  const timeline = timelineOf(after, timelines);
  // This alarm lasts until the cluster is restored, and the empty one is then just a part of its past.
  if (timeline === timelines.at(-1) && looksReset(timelines, timeline))
    return 'the cluster may have come back empty';
  for (let number = before.timeline + 1; number < after.timeline; number++)
    if (!spans.some((span) => span.timeline === number)) return `timeline ${number} is missing`;
  const { branch } = (timeline.chains[0] as Chain).manifest;
  const lacksParent = branch !== undefined && recordedBranch(timelines, timeline) === undefined;
  if (lacksParent || hasLostEnd(inventory, timelineOf(before, timelines)))
    return `the last backup before timeline ${after.timeline} is damaged or missing`;
  if (after.fromRevision > lastInheritedRevision(timelines, timeline) + 1)
    return `states around the restore that began timeline ${after.timeline} may be missing`;
  const pause = after.fromMillis - before.untilMillis;
  if (pause <= maxPauseMillis) return undefined;
  return (
    lostBackupText(inventory, before, after) ??
    `nothing was backed up for ${lengthText(pause)} before timeline ${after.timeline} began, which is more than ${lengthText(maxPauseMillis)}`
  );
}

/** Names the last backup before a span that is in the store, but is damaged or archived. */
function lostBackupText(
  { entries, chains }: Inventory,
  before: Span | undefined,
  after: Span,
): string | undefined {
  const indexOf = (chain: Chain | undefined): number =>
    entries.findIndex(({ name }) => name === chain?.manifest.name);
  const between = entries.slice(indexOf(before?.chains.at(-1)) + 1, indexOf(after.chains[0]));
  const lost = between.findLast(
    ({ name }) => !chains.some(({ manifest, restorable }) => manifest.name === name && restorable),
  );
  return lost && `the backup ${lost.name} cannot be restored`;
}

/** Returns the revision up to which earlier timelines are known to have a timeline's states, or 0. */
function lastInheritedRevision(
  timelines: readonly StoreTimeline[],
  timeline: StoreTimeline,
): number {
  const branch = recordedBranch(timelines, timeline);
  if (branch === undefined) return 0;
  // If the branch point is only a lower bound, the restored state may be in no backup.
  return branch.isExact ? (branch.bumpedTo ?? branch.revision) : branch.revision;
}

function timelineOf({ chains }: Span, timelines: readonly StoreTimeline[]): StoreTimeline {
  return timelineWith(timelines, chains[0] as Chain);
}

import { compareLogs } from '../../base/history-match.js';
import { ToolError } from '../../base/tool-error.js';
import { logPositionOf, type Manifest, problemOf } from './manifest.js';
import { type Chain, completeMillis, furthestOf } from './segments/chain.js';

/*
 * Divides the backups of a store into *timelines*, from their manifests alone. Within a timeline, a
 * revision always means the same state.
 *
 * For example, a cluster is backed up at revision 160, is restored to revision 155, and writes 156
 * to 158. These numbers now stand for other changes than before. So timeline 2 begins, which has
 * *branched* from timeline 1 at revision 155. The folder `timelines/` gathers the evidence while a
 * backup is made, and finds branch points and the timelines that began empty.
 */

/**
 * To notice a restore, a new backup's Raft index is compared with that of an earlier backup with a
 * lower revision (see `kindOfChange`). An idle cluster has many backups at one revision, so this
 * many of the latest are searched for such a backup.
 */
const MAX_IDLE_BACKUPS = 16;

/** The backups of a cluster from one restore or reset up to the next. */
export interface StoreTimeline {
  /** From 1, in the order in which timelines began. Manifests record it, so pruning keeps it. */
  readonly number: number;
  /** Oldest first; never empty. */
  readonly chains: readonly Chain[];
  /** What shows that it began. Undefined for the first one, and if a restore is only suspected. */
  readonly change: HistoryChange | undefined;
}

/** Where a timeline has branched from an earlier one. */
export interface BranchPoint {
  readonly parent: StoreTimeline;
  /** All revisions up to this one are the same on both. */
  readonly revision: number;
  /** False if later revisions may be the same too, but cannot be compared. */
  readonly isExact: boolean;
  /** The revision to which the restore has bumped the cluster, if it has. */
  readonly bumpedTo?: number | undefined;
}

/** Two backups of which the later one does not continue the earlier one. */
export interface HistoryChange {
  /** The last backup before the change that is not known to be damaged. */
  readonly before: Manifest;
  /** The last revision that can be restored from `before` and its stored changes. */
  readonly lastRevision: number;
  readonly after: Manifest;
  readonly kind: 'went-back' | 'emptied' | 'other-cluster';
}

/**
 * Returns where a cluster has lost its data, was restored, or was replaced, oldest first.
 * @param chains the backups of a store, oldest first
 */
export function historyChanges(chains: readonly Chain[]): HistoryChange[] {
  return compareAll(chains).changes;
}

/**
 * Divides backups into timelines. The one that has the latest backup comes last.
 * @param chains the backups of a store, oldest first
 */
export function timelinesOf(chains: readonly Chain[]): StoreTimeline[] {
  return compareAll(chains).timelines;
}

export function latestTimelineOf(
  timelines: readonly StoreTimeline[],
  clusterId: string | undefined,
): StoreTimeline | undefined {
  return timelines.findLast(({ chains }) => chains[0]?.manifest.clusterId === clusterId);
}

/** Returns the timeline of a backup that is known to be in one of them. */
export function timelineWith(
  timelines: readonly StoreTimeline[],
  { manifest }: Pick<Chain, 'manifest'>,
): StoreTimeline {
  const found = timelineOfBackup(timelines, manifest.name);
  if (found === undefined) throw new Error(`the backup ${manifest.name} is on no timeline`);
  return found;
}

/** @throws ToolError if the store has no such timeline */
export function numberedTimeline(
  timelines: readonly StoreTimeline[],
  wanted: number,
): StoreTimeline {
  const found = timelines.find(({ number }) => number === wanted);
  if (found !== undefined) return found;
  const hint = `their timelines are: ${timelines.map(({ number }) => number).join(', ') || 'none'}`;
  throw new ToolError('failed', `the backups have no timeline ${wanted}`, { hint });
}

/** Returns the timelines that began before another one, newest first. */
export function earlierTimelines(
  timelines: readonly StoreTimeline[],
  later: StoreTimeline,
): StoreTimeline[] {
  return timelines
    .filter(({ number }) => number < later.number)
    .sort((a, b) => b.number - a.number);
}

/** Returns the branch point that `backup verify` has recorded, while the store has the parent. */
export function recordedBranch(
  timelines: readonly StoreTimeline[],
  timeline: StoreTimeline,
): BranchPoint | undefined {
  const branch = timeline.chains[0]?.manifest.branch;
  const parent = branch && timelineOfBackup(earlierTimelines(timelines, timeline), branch.backup);
  if (branch === undefined || parent === undefined) return undefined;
  return { parent, revision: branch.revision, isExact: branch.exact, bumpedTo: branch.bumped_to };
}

/** A backup that may or may not continue an earlier one. Only a reader with the key can tell. */
interface OpenComparison {
  readonly name: string;
  readonly revision: number;
  readonly earlier: Chain;
  /** The encrypted hashes of the backup's rows; see `timelines/continuity.ts`. */
  readonly sealed: string;
}

/** Returns the comparisons that writers have left to readers, oldest first. */
export function openComparisons(timelines: readonly StoreTimeline[]): OpenComparison[] {
  return timelines.flatMap(({ chains }) =>
    chains.flatMap(({ manifest: { name, revision, startedAt, continues } }) => {
      const earlier = continues && chains.find((each) => each.manifest.name === continues.backup);
      // A backup follower that was still extending the earlier backup would have seen a restore.
      const isOpen = earlier !== undefined && earlier.untilMillis < Date.parse(startedAt);
      return continues && isOpen ? { name, revision, earlier, sealed: continues.rows } : [];
    }),
  );
}

/** Returns the backups of a timeline without what is known to be damaged or archived. */
export function restorableChains({ chains }: Pick<StoreTimeline, 'chains'>): Chain[] {
  return chains.flatMap(({ restorable }) => restorable ?? []);
}

function timelineOfBackup(
  timelines: readonly StoreTimeline[],
  name: string,
): StoreTimeline | undefined {
  return timelines.find(({ chains }) => chains.some(({ manifest }) => manifest.name === name));
}

interface GrowingTimeline extends StoreTimeline {
  number: number;
  /** Whether one of its manifests has a number. Those of earlier releases have none. */
  isNumbered: boolean;
  readonly chains: Chain[];
}

/** Goes through the backups in order, and compares each with the timeline it should continue. */
function compareAll(chains: readonly Chain[]): {
  changes: HistoryChange[];
  timelines: StoreTimeline[];
} {
  const changes: HistoryChange[] = [];
  const ofCluster = new Map<string, GrowingTimeline>();
  const ofBackup = new Map<string | undefined, GrowingTimeline>();
  let timeline: GrowingTimeline | undefined;
  let highest = 0;
  for (const chain of chains) {
    const { manifest } = chain;
    // The first backup with a cluster id is compared with the backup before it, whatever its id.
    const previous = timeline;
    timeline = ofCluster.get(manifest.clusterId) ?? previous;
    let change = timeline && changeAfter(timeline, manifest, ofBackup);
    // A restore can bring back an earlier id. The state before it is then that of the last id.
    if (change !== undefined && change.kind !== 'emptied' && isSucceeded(previous, manifest))
      change = changeAfter(previous, manifest, ofBackup);
    if (change !== undefined) changes.push(change);
    if (timeline === undefined || beginsTimeline(change, timeline, manifest))
      timeline = { number: ++highest, isNumbered: false, chains: [], change };
    if (manifest.timeline !== undefined && !timeline.isNumbered) {
      // The recorded number is higher than the counted one if whole timelines have been pruned.
      if (manifest.timeline > highest) timeline.number = highest = manifest.timeline;
      timeline.isNumbered = true;
    }
    timeline.chains.push(chain);
    ofCluster.set(manifest.clusterId, timeline);
    ofBackup.set(manifest.name, timeline);
  }
  // Each timeline is listed once, in the place of its latest backup.
  return { changes, timelines: [...new Set([...ofBackup.values()].reverse())].reverse() };
}

function isSucceeded(
  timeline: GrowingTimeline | undefined,
  { succeeds = [] }: Manifest,
): timeline is GrowingTimeline {
  return succeeds.some((id) => id === timeline?.chains[0]?.manifest.clusterId);
}

/** Returns undefined if nothing shows that a backup does not continue a timeline. */
function changeAfter(
  timeline: StoreTimeline,
  after: Manifest,
  ofBackup: ReadonlyMap<string | undefined, StoreTimeline>,
): HistoryChange | undefined {
  const { chains } = timeline;
  // Two programs may notice the same divergence. The second manifest then names a backup of a
  // timeline that has already ended, and must not end the new one too.
  const hasDiverged =
    after.diverged && (ofBackup.get(after.diverged_from) ?? timeline) === timeline;
  const kind = hasDiverged ? 'went-back' : kindOfChange(chains, after);
  return kind && { ...lastState(chains, chains.at(-1) as Chain, kind), after, kind };
}

/** Whether a backup begins a timeline. Deleting all keys does not: the revisions go on. */
function beginsTimeline(
  change: HistoryChange | undefined,
  { chains, number, isNumbered }: GrowingTimeline,
  after: Manifest,
): boolean {
  if (change !== undefined && change.kind !== 'emptied') return true;
  // The backups that showed the restore may have been pruned.
  return (isNumbered && (after.timeline ?? 0) > number) || mayBeRestored(chains, after);
}

/** Returns the backup and the revision that a user would restore to undo a change of history. */
function lastState(
  history: readonly Chain[],
  previous: Chain,
  kind: HistoryChange['kind'],
): Pick<HistoryChange, 'before' | 'lastRevision'> {
  const sound = history.filter(({ manifest }) => problemOf(manifest) === undefined);
  // The stored changes of an emptied cluster end with the deletion of its keys, so for such a
  // cluster only the full backup is of use.
  const isEmptied = kind === 'emptied';
  const chain = (isEmptied ? sound.at(-1) : furthestOf(sound)) ?? previous;
  const last = isEmptied ? chain.manifest : (chain.restorable ?? chain).end;
  return { before: chain.manifest, lastRevision: last.revision };
}

/** Compares a backup with the history before it. Returns undefined if it continues that history. */
function kindOfChange(
  history: readonly Chain[],
  after: Manifest,
): HistoryChange['kind'] | undefined {
  const { manifest: before, segments } = history.at(-1) as Chain;
  if (before.clusterId !== after.clusterId) return 'other-cluster';
  // A manifest without `made_after` is from an earlier etcdkit release, which did not compare a new
  // backup with the stored changes. So compare it here with the last segment written before it
  // began.
  const started = Date.parse(after.startedAt);
  const stored = after.made_after
    ? undefined
    : segments.findLast(({ untilMillis }) => untilMillis < started);
  // Only a backup with a lower revision is known to have an earlier position in the Raft log.
  const older = history
    .slice(-MAX_IDLE_BACKUPS)
    .findLast(({ manifest }) => manifest.revision < after.revision)?.manifest;
  const logs = older && compareLogs(logPositionOf(older), logPositionOf(after));
  const hasGoneBack =
    after.revision < (stored?.end.revision ?? before.revision) ||
    (before.compactRevision > 0 && after.compactRevision <= 0) ||
    logs?.kind === 'contradiction' ||
    hasNewBump(before, after);
  if (hasGoneBack && isLater(after, before)) return 'went-back';
  return after.keys === 0 && before.keys > 0 ? 'emptied' : undefined;
}

/** Whether a restore has bumped the revision between two backups. */
export function hasNewBump(before: Manifest, { bumped_to }: Manifest): boolean {
  if (bumped_to === undefined) return false;
  return bumped_to > before.revision || bumped_to !== (before.bumped_to ?? bumped_to);
}

/**
 * Whether `after` was certainly taken after `before` had ended. If two backups overlap in time,
 * either may have the later state, so a lower revision proves nothing.
 */
function isLater(after: Manifest, before: Manifest): boolean {
  if (after.made_after?.includes(before.name)) return true;
  return completeMillis(before) <= Date.parse(after.startedAt);
}

/**
 * Whether the Raft log points to a restore, and no stored changes lead up to the backup. That begins
 * a new timeline. It is no proof, so it is not reported to the user as a change, and it does not
 * overrule the writer, which may have seen backups or changes that have since been pruned.
 */
function mayBeRestored(history: readonly Chain[], after: Manifest): boolean {
  const { manifest: before } = history.at(-1) as Chain;
  if (after.timeline !== undefined && after.timeline === before.timeline) return false;
  return (
    compareLogs(logPositionOf(before), logPositionOf(after)) !== undefined &&
    isLater(after, before) &&
    history.every(({ end }) => end.revision < after.revision)
  );
}

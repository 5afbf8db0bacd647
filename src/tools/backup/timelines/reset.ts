import { isOfSeries } from '../../../base/release.js';
import type { Manifest } from '../manifest.js';
import { type Chain, lastMillis } from '../segments/chain.js';
import { earlierTimelines, restorableChains, type StoreTimeline } from '../timelines.js';
import type { Ancestry } from './ancestry.js';
import { countSharedRows, readChild } from './shared-history.js';
import { readProblem } from './stored-rows.js';

/*
 * A timeline begins with a restore, or with a *reset*: the cluster has started again with an empty
 * data directory. `empty-end.ts` says what follows from that.
 */

/**
 * The clients of an empty cluster may repeat their very first writes, at the same revisions. So the
 * shared rows show a restore only if they amount to this part of the earlier keys.
 */
const MIN_RESTORED_PART = 0.1;
/** The Raft entries before a new cluster's first write: a member is added, elected and published. */
const FOUNDING_ENTRIES = 3;

export interface Reset {
  /** The latest timeline. */
  readonly emptied: StoreTimeline;
  /** The last timeline that has the data. */
  readonly before: StoreTimeline;
  /** Set if the backups could not be fully compared, so that it may have been a restore after all. */
  readonly problem: string | undefined;
}

/**
 * Whether the manifests suggest that a timeline began with a reset that nobody has accepted. This
 * needs no key. It is also true after a restore of a very small cluster, until `backup verify` has
 * compared the data.
 */
export function looksReset(timelines: readonly StoreTimeline[], timeline: StoreTimeline): boolean {
  const { change, chains } = timeline;
  if (change === undefined || chains.some(({ manifest }) => manifest.begun_by)) return false;
  const { before, after, kind } = change;
  if (wasRestored(after) || !earlierTimelines(timelines, timeline).some(hasData)) return false;
  const { keys } = (chains.at(-1) as Chain).manifest;
  if (kind === 'other-cluster') {
    // Another cluster may just share the store. It has replaced the old one if that has stopped.
    const startMillis = Date.parse(after.startedAt);
    const hasStopped = earlierTimelines(timelines, timeline).every((earlier) =>
      earlier.chains.every((chain) => lastMillis(chain) <= startMillis),
    );
    return hasStopped && after.keys < before.keys / 2;
  }
  // Earlier releases had no way to accept a reset. One that the cluster has outgrown is over.
  return after.timeline !== undefined || keys < before.keys || keys === 0;
}

/** Returns the reset with which the latest timeline began, unless it was accepted. */
export async function findReset(ancestry: Ancestry): Promise<Reset | undefined> {
  const { timelines } = ancestry;
  const emptied = timelines.at(-1);
  const verdict = emptied && (await judgeStart(ancestry, emptied));
  if (emptied === undefined || !verdict?.isReset) return undefined;
  // A member without a lasting disk comes back empty again and again.
  const earlier = earlierTimelines(timelines, emptied).filter(hasData);
  for (const before of earlier) {
    if (before === earlier.at(-1) || !(await judgeStart(ancestry, before)).isReset)
      return { emptied, before, problem: verdict.problem };
  }
  return undefined;
}

/** Tells a reset from a restore, by the data if the manifests leave a doubt. */
export async function judgeStart(
  ancestry: Ancestry,
  timeline: StoreTimeline,
): Promise<{ readonly isReset: boolean; readonly problem?: string | undefined }> {
  const { timelines, reading } = ancestry;
  if (!looksReset(timelines, timeline)) return { isReset: false };
  const { manifest } = timeline.chains[0] as Chain;
  if (manifest.revision <= 1) return { isReset: true };
  const earlier = earlierTimelines(timelines, timeline);
  const keys = Math.max(...earlier.map(({ chains }) => chains.at(-1)?.manifest.keys ?? 0));
  const isEnough = (rows: number): boolean => rows >= Math.max(1, MIN_RESTORED_PART * keys);
  const { branch, problem } = await ancestry.originOf(timeline);
  if (branch === undefined && problem !== undefined) return { isReset: true, problem };
  try {
    const child = await readChild(manifest, reading);
    const parent = restorableChains(branch?.parent ?? (earlier[0] as StoreTimeline));
    const shared =
      branch === undefined
        ? await countSharedRows(child, parent, reading)
        : child.rows.filter(({ revision }) => revision <= branch.revision).length;
    if (isEnough(shared)) return { isReset: false };
    if (manifest.compactRevision <= 0) return { isReset: true };
    return {
      isReset: true,
      problem: 'it shares little or no data with earlier backups, but it was compacted',
    };
  } catch (error) {
    return { isReset: true, problem: readProblem(error) };
  }
}

/** A restore starts the Raft log again, so the log may be too short to have made all revisions. */
export function wasRestored(manifest: Manifest): boolean {
  const { revision, raftIndex, bumped_to } = manifest;
  return bumped_to !== undefined || (revision > 1 && raftIndex < fewestEntries(manifest));
}

/** Returns the lowest Raft index that a backup can have if its cluster began empty. */
function fewestEntries({ revision, compactRevision, serverVersion }: Manifest): number {
  const writes = revision - 1;
  if (compactRevision <= 0) return FOUNDING_ENTRIES + writes;
  // The first leader proposes the cluster version at once. A write may overtake that, but not also a
  // compaction and a backup.
  const clusterVersion = 1;
  // Before 3.5, the index of a compaction is stored only with the next write.
  const compaction = isOfSeries(serverVersion, '3.0', '3.4') ? 0 : 1;
  return FOUNDING_ENTRIES + writes + clusterVersion + compaction;
}

function hasData({ chains }: StoreTimeline): boolean {
  return chains.some(({ manifest, end }) => manifest.keys > 0 || end.revision > manifest.revision);
}

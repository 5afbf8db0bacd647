import { judgeHistory } from '../../../base/history-match.js';
import { groupedBy } from '../../../base/maps.js';
import { MINUTE } from '../../../base/period.js';
import { shellWord } from '../../../base/shell-word.js';
import { ToolError } from '../../../base/tool-error.js';
import type { BackupStore } from '../../stores/store.js';
import { chainOf } from '../segments/chain.js';
import { isUpperBound } from '../snapshot-time.js';
import { compareSamples } from '../timelines/row-sample.js';
import { hasNewBump, timelinesOf } from '../timelines.js';
import type { FolderFile, SoundFile } from './describe-files.js';

/*
 * Orders the snapshots of a folder by their contents. Names may say anything, and a copy has a new
 * timestamp. Kubernetes' heartbeats give the true order, even across a restore. Without them,
 * revisions give it only within one history.
 */

/** Timestamps that are closer than this may be those of one run of `cp`. */
const SAME_COPY_MILLIS = 30 * MINUTE;

export interface DatedFile {
  readonly name: string;
  readonly millis: number;
}

/** Returns the files with their times, oldest first. No two have the same time. */
export function datedByContents(files: readonly SoundFile[]): DatedFile[] {
  const dated = clustersIn(files).flatMap(datedWithinCluster);
  dated.sort((one, other) => one.millis - other.millis);
  let next = Number.POSITIVE_INFINITY;
  return dated
    .reverse()
    .map(({ name, millis }) => {
      next = Math.min(millis, next - 1);
      return { name, millis: next };
    })
    .reverse();
}

export function hasHeartbeats(files: readonly SoundFile[]): boolean {
  return !files.some(({ time }) => isUpperBound(time));
}

function clustersIn(files: readonly SoundFile[]): SoundFile[][] {
  return [...groupedBy(files, ({ manifest }) => manifest.clusterId).values()];
}

function datedWithinCluster(files: readonly SoundFile[]): DatedFile[] {
  const byHeartbeat = hasHeartbeats(files) ? 1 : 0;
  const newestFirst = files.toSorted(
    (one, other) =>
      byHeartbeat * (other.time.millis - one.time.millis) ||
      other.manifest.revision - one.manifest.revision ||
      other.manifest.raftIndex - one.manifest.raftIndex ||
      other.time.millis - one.time.millis,
  );
  // A snapshot is older than its file, and than the next snapshot.
  let next = Number.POSITIVE_INFINITY;
  return newestFirst
    .map(({ name, time }) => {
      next = Math.min(time.millis, next - 1);
      return { name, millis: next };
    })
    .reverse();
}

/**
 * After a restore, the newest snapshot need not have the highest revision.
 * @param files described in their final order
 * @throws ToolError if the order of a cluster's files is a guess
 */
export function requireKnownOrder(store: BackupStore, files: readonly SoundFile[]): void {
  for (const own of clustersIn(files).filter((each) => !hasHeartbeats(each))) {
    const timelines = timelinesOf(own.map(({ manifest }) => chainOf(manifest, [])));
    const firsts = new Set(timelines.map(({ chains }) => chains[0]?.manifest.name));
    for (const [at, after] of own.entries()) {
      const before = own[at - 1];
      if (before === undefined || hasNewBump(before.manifest, after.manifest)) continue;
      if (!firsts.has(after.name) && !looksRestoredLater(before, after)) continue;
      const both = [before, after].map(
        ({ name, manifest }) => `${shellWord(store.locate(name))} (revision ${manifest.revision})`,
      );
      const message = `a restore may lie between ${both.join(' and ')}, and nothing in the files says which state is the latest`;
      throw new ToolError('failed', message, {
        hint: 'name one file, or give each history a folder of its own',
      });
    }
  }
}

/** Whether the file with the lower revision was written later, and need not be the copy of an older one. */
function looksRestoredLater(lower: SoundFile, higher: SoundFile): boolean {
  const laterMillis = lower.modifiedMillis - higher.modifiedMillis;
  // Only a restore gives a cluster more revisions than entries in its log.
  const isRestored = ({ manifest }: SoundFile): boolean => manifest.raftIndex < manifest.revision;
  if (isRestored(lower) && !isRestored(higher)) return laterMillis > 0;
  const shared = compareSamples(lower.manifest, higher.manifest);
  const isAncestor = judgeHistory(lower.manifest.revision, shared).kind === 'same';
  return laterMillis > SAME_COPY_MILLIS && !isAncestor;
}

/**
 * Adds the files whose contents cannot be read. Each counts as the newest, unless the timestamps
 * show that it is not: they agree with the contents of the others, and one of these is much later.
 * @param sound oldest first
 */
export function withUnusable<Sound extends FolderFile, Unusable extends FolderFile>(
  sound: readonly Sound[],
  unusable: readonly Unusable[],
): (Sound | Unusable)[] {
  const times = sound.map(({ modifiedMillis }) => modifiedMillis);
  const areTrue = times.every((millis, at) => millis >= (times[at - 1] ?? millis));
  const isOld = ({ modifiedMillis }: FolderFile): boolean =>
    areTrue && modifiedMillis + SAME_COPY_MILLIS < (times.at(-1) ?? 0);
  const old = unusable.filter(isOld);
  const dated =
    old.length === 0
      ? sound
      : [...sound, ...old].sort((one, other) => one.modifiedMillis - other.modifiedMillis);
  return [...dated, ...unusable.filter((file) => !isOld(file))];
}

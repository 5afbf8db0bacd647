import { latestBackup } from './catalog.js';
import { type Manifest, problemOf } from './manifest.js';
import { type Chain, completeMillis } from './segments/chain.js';
import type { SnapshotSource } from './snapshot-source.js';
import type { BackupStore } from './store.js';

/** The backups around this many of the latest changes are kept, whatever the rules say. */
const KEPT_CHANGES = 5;

/** Two backups of which the later one does not continue the earlier one. */
export interface HistoryChange {
  /** The last sound backup before the change. */
  readonly before: Manifest;
  readonly after: Manifest;
  readonly kind: 'went-back' | 'emptied' | 'other-cluster';
}

/**
 * Returns where a cluster has lost its data, was restored, or was replaced, oldest first.
 * @param chains the backups of a store, oldest first
 */
export function historyChanges(chains: readonly Chain[]): HistoryChange[] {
  const changes: HistoryChange[] = [];
  const lastOfCluster = new Map<string, Chain>();
  let last: Chain | undefined;
  for (const chain of chains) {
    const { manifest: after } = chain;
    if (problemOf(after) !== undefined) continue;
    const before = lastOfCluster.get(after.clusterId) ?? last;
    const kind = before && kindOfChange(before, after);
    if (before && kind) changes.push({ before: before.manifest, after, kind });
    lastOfCluster.set(after.clusterId, chain);
    last = chain;
  }
  return changes;
}

function kindOfChange(
  { manifest: before, segments }: Chain,
  after: Manifest,
): HistoryChange['kind'] | undefined {
  if (before.clusterId !== after.clusterId) return 'other-cluster';
  const started = Date.parse(after.startedAt);
  const stored = segments.findLast(({ untilMillis }) => untilMillis < started);
  // A restore starts the Raft log again, even if it raises the revision. At one revision, members
  // may have saved different positions in the log.
  const hasNewLog =
    after.revision > before.revision &&
    (after.raftIndex < before.raftIndex || after.raftTerm < before.raftTerm);
  // Of two backups that overlap in time, either may have the later state.
  const hasGoneBack =
    completeMillis(before) <= started &&
    (after.revision < (stored?.end.revision ?? before.revision) ||
      (before.compactRevision > 0 && after.compactRevision <= 0) ||
      hasNewLog);
  if (hasGoneBack || after.diverged) return 'went-back';
  return after.keys === 0 && before.keys > 0 ? 'emptied' : undefined;
}

/**
 * Whether a member has another history than its latest backup. A small cluster that has lost its
 * data can pass its old revision before the next backup, so that no number goes back. After a
 * compaction the hashes cannot be compared.
 * @throws StoreError
 */
export async function hasDiverged(store: BackupStore, source: SnapshotSource): Promise<boolean> {
  if (source.uncompactedHash === undefined) return false;
  const latest = await latestBackup(store, source.clusterId.toString(16));
  if (latest?.hashKv === undefined || latest.compactRevision > 0) return false;
  const hash = await source.uncompactedHash(latest.revision);
  return hash !== undefined && hash !== latest.hashKv;
}

/**
 * Returns the names of the backups on both sides of the latest changes, and of the change with the
 * most keys before it: a member that loses its data again and again must not push that one out. The
 * backup after a change is what shows the change when later ones have caught up.
 */
export function backupsAroundChanges(changes: readonly HistoryChange[]): ReadonlySet<string> {
  const largest = changes.toSorted((a, b) => a.before.keys - b.before.keys).slice(-1);
  const kept = [...largest, ...changes.slice(-KEPT_CHANGES)];
  return new Set(kept.flatMap(({ before, after }) => [before.name, after.name]));
}

/**
 * Returns the change that a new backup should mention: the one that it shows first, or one from
 * which the cluster has not recovered. Later backups are silent, because cron mails each warning.
 */
export function unrecoveredChange(
  changes: readonly HistoryChange[],
  latest: Manifest,
): HistoryChange | undefined {
  return changes.findLast(
    ({ before, after, kind }) =>
      after.name === latest.name ||
      (after.clusterId === latest.clusterId &&
        after.name < latest.name &&
        (latest.keys === 0 ? before.keys > 0 : kind === 'went-back' && isBehind(latest, before))),
  );
}

function isBehind(latest: Manifest, before: Manifest): boolean {
  return latest.revision < before.revision && latest.keys < before.keys;
}

/** Says what has happened, and names the file of the last backup before that. */
export function changeText(store: BackupStore, { before, after, kind }: HistoryChange): string {
  const what = {
    'went-back': 'the cluster has lost its data or was restored',
    emptied: 'all keys were deleted',
    'other-cluster': 'the cluster has another id',
  }[kind];
  const state = ({ revision, keys }: Manifest): string =>
    `revision ${revision} and ${keys} ${keys === 1 ? 'key' : 'keys'}`;
  return `the history has changed: ${what}. The backup ${after.name} has ${state(after)}; the last one before that, with ${state(before)}, is ${store.locate(before.file.name)}`;
}

import { type Manifest, problemOf } from './manifest.js';
import { type Chain, completeMillis, furthestOf } from './segments/chain.js';
import type { SnapshotSource } from './snapshot-source.js';
import type { BackupStore } from './store.js';

/** The backups around this many of the latest changes are kept, whatever the rules say. */
const KEPT_CHANGES = 5;
/** Number of backups that are searched for one with a lower revision. */
const MAX_IDLE_BACKUPS = 16;

/** Two backups of which the later one does not continue the earlier one. */
export interface HistoryChange {
  /** The last sound backup before the change. */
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
 * Splits backups where the same revisions may stand for other changes. The history with the latest
 * backup is the last.
 * @param chains the backups of a store, oldest first
 */
export function historiesOf(chains: readonly Chain[]): Chain[][] {
  return compareAll(chains).histories;
}

function compareAll(chains: readonly Chain[]): { changes: HistoryChange[]; histories: Chain[][] } {
  const changes: HistoryChange[] = [];
  const ofCluster = new Map<string, Chain[]>();
  const ofBackup = new Map<string | undefined, Chain[]>();
  let history: Chain[] = [];
  for (const chain of chains) {
    const { manifest: after } = chain;
    history = ofCluster.get(after.clusterId) ?? history;
    const previous = history.at(-1);
    if (previous !== undefined) {
      // Two programs may notice the same change.
      const isNews = (ofBackup.get(after.diverged_from) ?? history) === history;
      const kind = after.diverged && isNews ? 'went-back' : kindOfChange(history, after);
      if (kind !== undefined) changes.push({ ...lastState(history, previous, kind), after, kind });
      const isSplit = kind === 'went-back' || kind === 'other-cluster';
      if (isSplit || mayBeRestored(history, after)) history = [];
    }
    history.push(chain);
    ofCluster.set(after.clusterId, history);
    ofBackup.set(after.name, history);
  }
  return { changes, histories: [...new Set([...ofBackup.values()].reverse())].reverse() };
}

function lastState(
  history: readonly Chain[],
  previous: Chain,
  kind: HistoryChange['kind'],
): Pick<HistoryChange, 'before' | 'lastRevision'> {
  const sound = history.filter(({ manifest }) => problemOf(manifest) === undefined);
  // The stored changes of an emptied cluster end with the deletion.
  const isEmptied = kind === 'emptied';
  const chain = (isEmptied ? sound.at(-1) : furthestOf(sound)) ?? previous;
  const last = isEmptied ? chain.manifest : (chain.restorable ?? chain).end;
  return { before: chain.manifest, lastRevision: last.revision };
}

function kindOfChange(
  history: readonly Chain[],
  after: Manifest,
): HistoryChange['kind'] | undefined {
  const { manifest: before, segments } = history.at(-1) as Chain;
  if (before.clusterId !== after.clusterId) return 'other-cluster';
  // Earlier releases did not compare a new backup with the stored changes, so only times can tell.
  const started = Date.parse(after.startedAt);
  const stored = after.made_after
    ? undefined
    : segments.findLast(({ untilMillis }) => untilMillis < started);
  // A restore starts the Raft log again, even if it raises the revision. At one revision, members
  // may have saved different positions in the log.
  const older = history
    .slice(-MAX_IDLE_BACKUPS)
    .findLast(({ manifest }) => manifest.revision < after.revision)?.manifest;
  const hasNewLog =
    older !== undefined && (after.raftIndex < older.raftIndex || after.raftTerm < older.raftTerm);
  const hasGoneBack =
    after.revision < (stored?.end.revision ?? before.revision) ||
    (before.compactRevision > 0 && after.compactRevision <= 0) ||
    hasNewLog;
  if (hasGoneBack && isLater(after, before)) return 'went-back';
  return after.keys === 0 && before.keys > 0 ? 'emptied' : undefined;
}

/** Of two backups that overlap in time, either may have the later state. */
function isLater(after: Manifest, before: Manifest): boolean {
  if (after.made_after?.includes(before.name)) return true;
  return completeMillis(before) <= Date.parse(after.startedAt);
}

/**
 * Each revision takes an entry of the log, so too few entries point to a restore. That is no proof:
 * a cluster that follows another has several revisions in one entry.
 */
function mayBeRestored(history: readonly Chain[], after: Manifest): boolean {
  const { manifest: before } = history.at(-1) as Chain;
  return (
    after.raftIndex - before.raftIndex < after.revision - before.revision &&
    isLater(after, before) &&
    history.every(({ end }) => end.revision < after.revision)
  );
}

/** The newest state that a store had of a cluster before a backup began. */
export interface NewestState {
  readonly backup: string;
  readonly revision: number;
  /** Whether the cluster is known not to continue it. Otherwise only a lower revision shows that. */
  readonly isLeft: boolean;
}

/**
 * Compares a member with its latest history. A small cluster that has lost its data can pass its
 * old revision before the next backup, so that no number goes back. After a compaction the hashes
 * cannot be compared.
 * @param left a backup whose stored changes the cluster is known not to continue
 */
export async function newestState(
  histories: readonly (readonly Chain[])[],
  source: SnapshotSource,
  left: string | undefined,
): Promise<NewestState | undefined> {
  const history = historyOf(histories, source.clusterId.toString(16));
  const newest = furthestOf(history);
  if (newest === undefined) return undefined;
  const { name, revision, hashKv, compactRevision } = newest.manifest;
  const isComparable = hashKv !== undefined && compactRevision <= 0;
  const hash = isComparable ? await source.uncompactedHash?.(revision) : undefined;
  const isLeft =
    (hash !== undefined && hash !== hashKv) ||
    history.some(({ manifest }) => manifest.name === left);
  return { backup: name, revision: newest.end.revision, isLeft };
}

/** Returns the latest history of a cluster. */
export function historyOf(
  histories: readonly (readonly Chain[])[],
  clusterId: string,
): readonly Chain[] {
  return histories.findLast(([first]) => first?.manifest.clusterId === clusterId) ?? [];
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
 * @param changes those up to `latest`
 */
export function unrecoveredChange(
  changes: readonly HistoryChange[],
  latest: Manifest,
): HistoryChange | undefined {
  return changes.findLast(
    ({ before, after, kind }) =>
      after.name === latest.name ||
      (after.clusterId === latest.clusterId &&
        (latest.keys === 0 ? before.keys > 0 : kind === 'went-back' && isBehind(latest, before))),
  );
}

function isBehind(latest: Manifest, before: Manifest): boolean {
  return latest.revision < before.revision && latest.keys < before.keys;
}

/** Says what has happened, and names the file of the last backup before that. */
export function changeText(store: BackupStore, change: HistoryChange): string {
  const { before, lastRevision, after, kind } = change;
  const what = {
    'went-back': 'the cluster has lost its data or was restored',
    emptied: 'all keys were deleted',
    'other-cluster': after.succeeds?.includes(before.clusterId)
      ? 'the cluster was restored, and has another id'
      : 'the cluster has another id',
  }[kind];
  const state = ({ revision, keys }: Manifest): string =>
    `revision ${revision} and ${keys} ${keys === 1 ? 'key' : 'keys'}`;
  const changes =
    lastRevision > before.revision ? ` (add --rev=${lastRevision} for the changes after it)` : '';
  return `the history has changed: ${what}. The backup ${after.name} has ${state(after)}; the last one before that, with ${state(before)}, is ${store.locate(before.file.name)}${changes}`;
}

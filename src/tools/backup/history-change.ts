import { type Manifest, problemOf } from './manifest.js';
import { type Chain, completeMillis, furthestOf } from './segments/chain.js';
import type { SnapshotSource } from './snapshot-source.js';
import type { BackupStore } from './store.js';

/*
 * Finds the places in a store where a backup does not continue the one before it, because the
 * cluster has lost its data, was restored, was emptied or was replaced.
 *
 * For example, a cluster is backed up at revision 160, is restored to revision 155, and writes 156
 * to 158. These numbers now stand for other changes than before, so the store has two *histories*.
 * A restore must not mix them, retention must keep the last backup of the old one, and the user is
 * warned. In this file a "change" is such a change of history, unless it says "stored changes".
 */

/** Retention keeps the backups on both sides of this many of the latest changes of history. */
const KEPT_CHANGES = 5;
/**
 * To notice a restore, a new backup's Raft index is compared with that of an earlier backup with a
 * lower revision (see `kindOfChange`). An idle cluster has many backups at one revision, so this
 * many of the latest are searched for such a backup.
 */
const MAX_IDLE_BACKUPS = 16;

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
 * Splits backups into histories. Within a history, a revision always means the same state. The
 * history that has the latest backup comes last.
 * @param chains the backups of a store, oldest first
 */
export function historiesOf(chains: readonly Chain[]): Chain[][] {
  return compareAll(chains).histories;
}

/**
 * Goes through the backups in order, and compares each with the history that it should continue.
 */
function compareAll(chains: readonly Chain[]): { changes: HistoryChange[]; histories: Chain[][] } {
  const changes: HistoryChange[] = [];
  const historyOfCluster = new Map<string, Chain[]>();
  const historyOfBackup = new Map<string | undefined, Chain[]>();
  let history: Chain[] = [];
  for (const chain of chains) {
    const { manifest: after } = chain;
    // The first backup with a cluster id is compared with the backup before it, whatever its id.
    history = historyOfCluster.get(after.clusterId) ?? history;
    const previous = history.at(-1);
    if (previous !== undefined) {
      const kind = recordsNewDivergence(after, history, historyOfBackup)
        ? 'went-back'
        : kindOfChange(history, after);
      if (kind !== undefined) changes.push({ ...lastState(history, previous, kind), after, kind });
      if (beginsHistory(kind, history, after)) history = [];
    }
    history.push(chain);
    historyOfCluster.set(after.clusterId, history);
    historyOfBackup.set(after.name, history);
  }
  // Each history is listed once, in the place of its latest backup.
  const histories = [...new Set([...historyOfBackup.values()].reverse())].reverse();
  return { changes, histories };
}

/**
 * Whether a manifest says that the cluster had left the stored history, and no earlier backup has
 * said so. Two programs may notice the same divergence. The second manifest then names a backup of
 * a history that has already ended, and must not end the new history too.
 */
function recordsNewDivergence(
  { diverged, diverged_from }: Manifest,
  current: readonly Chain[],
  historyOfBackup: ReadonlyMap<string | undefined, readonly Chain[]>,
): boolean {
  return diverged === true && (historyOfBackup.get(diverged_from) ?? current) === current;
}

/** Whether a backup begins a new history. Deleting all keys does not: the revisions go on. */
function beginsHistory(
  kind: HistoryChange['kind'] | undefined,
  history: readonly Chain[],
  after: Manifest,
): boolean {
  return kind === 'went-back' || kind === 'other-cluster' || mayBeRestored(history, after);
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
  // A restore starts the Raft log again, even if it raises the revision. So a lower Raft index or
  // term shows a restore, but only against a backup with a lower revision: at one and the same
  // revision, two members may have saved different positions in the log.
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

/**
 * Whether `after` was certainly taken after `before` had ended. If two backups overlap in time,
 * either may have the later state, so a lower revision proves nothing.
 */
function isLater(after: Manifest, before: Manifest): boolean {
  if (after.made_after?.includes(before.name)) return true;
  return completeMillis(before) <= Date.parse(after.startedAt);
}

/**
 * Whether the revision has grown by more than the Raft index since the previous backup. Normally
 * each revision takes an entry of the log, so that points to a restore with a raised revision. It
 * is no proof, because a standby applies several revisions of its source in one entry. It therefore
 * begins a new history, but is not reported to the user as a change.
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
  /**
   * Whether the cluster is already known not to continue this state. If false, the new backup
   * counts as diverged only if its revision turns out to be lower than `revision`.
   */
  readonly isLeft: boolean;
}

/**
 * Returns the newest stored state of the cluster that is about to be backed up, and checks whether
 * the cluster still continues it.
 *
 * Revisions alone are not enough: a small cluster that has lost its data can pass its old revision
 * before the next backup. So the member is asked for its HashKV (etcd's hash of the key history) at
 * the revision of the stored backup. That works only if the cluster was never compacted.
 * @param left the name of a backup, if the backup follower has already found that the cluster does
 *   not continue the changes stored after it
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
 * Returns the names of the backups that retention keeps because of a change of history.
 *
 * These are the backups on both sides of the latest changes, and of the change with the most keys
 * before it. The latter matters if a member loses its data again and again: the many changes
 * between nearly empty backups must not push out the one backup that has the real data. The backup
 * after a change is kept because it is the evidence. Later backups may have passed the old
 * revision, and the change could not be seen without it.
 */
export function backupsAroundChanges(changes: readonly HistoryChange[]): ReadonlySet<string> {
  const largest = changes.toSorted((a, b) => a.before.keys - b.before.keys).slice(-1);
  const kept = [...largest, ...changes.slice(-KEPT_CHANGES)];
  return new Set(kept.flatMap(({ before, after }) => [before.name, after.name]));
}

/**
 * Returns the change of history that the user should be warned of with the backup `latest`: one
 * that this backup is the first to show, or an earlier one after which the cluster is still empty
 * or still behind. Other changes are not mentioned again, because cron sends a mail for each
 * warning.
 * @param changes the changes of history up to and including `latest`
 */
export function unrecoveredChange(
  changes: readonly HistoryChange[],
  latest: Manifest,
): HistoryChange | undefined {
  return changes.findLast(({ before, after, kind }) => {
    if (after.name === latest.name) return true;
    if (after.clusterId !== latest.clusterId) return false;
    if (latest.keys === 0) return before.keys > 0;
    return kind === 'went-back' && isBehind(latest, before);
  });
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

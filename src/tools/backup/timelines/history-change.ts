import { counted } from '../../../base/counted.js';
import type { BackupStore } from '../../stores/store.js';
import type { Manifest } from '../manifest.js';
import type { Chain } from '../segments/chain.js';
import {
  type HistoryChange,
  hasNewBump,
  historyChanges,
  openComparisons,
  type StoreTimeline,
  timelinesOf,
} from '../timelines.js';
import { looksReset } from './reset.js';

/* What follows from a change of history: the backups that retention keeps, and the warnings. */

/** Retention keeps the backups on both sides of this many of the latest changes of history. */
const KEPT_CHANGES = 5;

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
 * Returns the names of the backups between which the cluster may have been restored unnoticed.
 * Without either one, no reader could find out, and two timelines would share a number.
 */
export function backupsAroundDoubts(timelines: readonly StoreTimeline[]): ReadonlySet<string> {
  // The regular full backups of an idle cluster begin right where its stored changes end.
  const kept = openComparisons(timelines)
    .filter(({ revision, earlier }) => earlier.end.revision < revision)
    .slice(-KEPT_CHANGES);
  return new Set(kept.flatMap(({ name, earlier }) => [earlier.manifest.name, name]));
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
  return sinceRecovery(changes).findLast(({ before, after, kind }) => {
    if (after.name === latest.name) return true;
    if (after.clusterId !== latest.clusterId) return false;
    if (latest.keys === 0) return before.keys > 0;
    return kind === 'went-back' && isBehind(latest, before);
  });
}

/**
 * Returns the changes of history that a reader of the last of some backups should know, oldest
 * first. There are none once the cluster has recovered.
 */
export function alarmingChanges(chains: readonly Chain[]): HistoryChange[] {
  const latest = chains.at(-1)?.manifest;
  const changes = sinceRecovery(historyChanges(chains));
  const last = changes.at(-1);
  if (latest === undefined || last === undefined) return [];
  const unrecovered = unrecoveredChange(changes, latest);
  if (unrecovered !== undefined) return changes.slice(0, changes.indexOf(unrecovered) + 1);
  const timelines = timelinesOf(chains);
  const since = chains.slice(chains.findIndex(({ manifest }) => manifest === last.after));
  const lacksDeletedKeys =
    last.kind === 'emptied' && since.every(({ manifest }) => manifest.keys < last.before.keys);
  return lacksDeletedKeys || looksReset(timelines, timelines.at(-1) as StoreTimeline)
    ? changes
    : [];
}

/** Leaves out the changes up to the last accepted reset, or the last verified restore of some keys. */
function sinceRecovery(changes: readonly HistoryChange[]): HistoryChange[] {
  const isRecovery = ({ kind, after: { begun_by, keys } }: HistoryChange): boolean => {
    // Without a branch point, a new cluster id may also be a stray cluster.
    const isRestore = begun_by === 'restore' || (begun_by === 'other' && kind === 'went-back');
    return begun_by === 'accepted-reset' || (isRestore && keys > 0);
  };
  return changes.slice(changes.findLastIndex(isRecovery) + 1);
}

function isBehind(latest: Manifest, before: Manifest): boolean {
  return latest.revision < before.revision && latest.keys < before.keys;
}

/** Says what has happened, and names the file of the last backup before that. */
export function changeText(store: BackupStore, change: HistoryChange): string {
  const { before, lastRevision, after, kind } = change;
  const isRestore = hasNewBump(before, after);
  const what = {
    'went-back': isRestore
      ? 'the cluster was restored'
      : 'the cluster has lost its data or was restored',
    emptied: 'all keys were deleted',
    'other-cluster': after.succeeds?.includes(before.clusterId)
      ? 'the cluster was restored, and has another id'
      : 'the cluster has another id',
  }[kind];
  const isExpected = after.keys > 0 && what.startsWith('the cluster was restored');
  const risk = isExpected
    ? 'If you have restored it, nothing is at risk: the earlier backups still restore, with any writes that the restore has dropped'
    : 'The earlier backups still restore, but later ones may lack their data';
  const state = ({ revision, keys }: Manifest): string =>
    `revision ${revision} and ${counted(keys, 'key')}`;
  const changes =
    lastRevision > before.revision ? ` (add --rev=${lastRevision} for the changes after it)` : '';
  return `the history has changed: ${what}. ${risk}. The backup ${after.name} has ${state(after)}; the last one before that, with ${state(before)}, is ${store.locate(before.file.name)}${changes}`;
}

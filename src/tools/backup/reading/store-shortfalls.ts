import type { RecoveryTarget } from '../../../base/recovery-target.js';
import { laterOrphan, lostEnd } from '../inventory.js';
import type { Chain } from '../segments/chain.js';
import { millisOfName } from '../segments/segment.js';
import type { BackupTarget } from '../stores/backup-location.js';
import { latestTimelineOf } from '../timelines.js';

export interface StoreShortfall {
  readonly kind: 'stale-end' | 'unusable-backup' | 'doubtful-data';
  readonly text: string;
}

/**
 * Returns the reasons for which answers from a store may be incomplete: backups with an unusable
 * manifest, missing files of changes, and changes whose backup is gone.
 *
 * A loss *after* the last usable backup is graver than one before it. The store then seems to end
 * earlier than it did, and an outdated state would be taken for the latest. Such a loss has the
 * kind `stale-end`, unless the caller has chosen a revision or time before the loss. Other losses
 * have the kind `unusable-backup`.
 * @param targets all backups of the store, oldest first
 * @param last the last usable backup of the history
 */
export function storeShortfalls(
  targets: readonly BackupTarget[],
  last: Chain,
  { revision = Infinity, timeMillis = Infinity }: RecoveryTarget,
): StoreShortfall[] {
  const inventory = targets[0]?.inventory;
  const readsEnd = revision > last.end.revision && timeMillis > last.untilMillis;
  const lastAt = targets.findIndex(({ manifest }) => manifest === last.manifest);
  const found: StoreShortfall[] = [];
  const add = (hidesEnd: boolean, text: string): void => {
    found.push({ kind: readsEnd && hidesEnd ? 'stale-end' : 'unusable-backup', text });
  };
  for (const [at, { name, manifest }] of targets.entries()) {
    if (!(manifest instanceof Error)) continue;
    const isAfterChosenTime = millisOfName(name) > timeMillis;
    add(at > lastAt && !isAfterChosenTime, `the backup ${name} is left out: ${manifest.message}`);
  }
  if (timeMillis <= last.untilMillis) return found;
  if (last.cutOff !== undefined) {
    const revisions = `${last.end.revision + 1} to ${last.cutOff.firstRevision - 1}`;
    add(true, `the segments with the revisions ${revisions} are missing`);
  }
  // What the store has lost at its end does not belong to a timeline that a restore has left.
  const { clusterId } = last.manifest;
  if (!latestTimelineOf(inventory?.timelines ?? [], clusterId)?.chains.includes(last)) return found;
  const lost = inventory && readsEnd ? lostEnd(inventory) : undefined;
  if (lost !== undefined) add(true, lost);
  const orphan = inventory && laterOrphan(inventory, last);
  const isNamedAbove = targets.some(({ name }) => name === orphan?.backup);
  if (orphan !== undefined && !isNamedAbove && readsEnd && timeMillis === Infinity) {
    const stored = `changes up to revision ${orphan.end.revision} are stored`;
    add(true, `${stored}, but their backup ${orphan.backup} is missing`);
  }
  return found;
}

import { compareLogs } from '../../base/history-match.js';
import type { StatusResponse } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { type TimelineOutline, timelinesWithin } from '../backup/reading/store-reader.js';

/*
 * Finds the timeline that the undo of a write names. Only manifests are read, because a write must
 * not wait for a backup to be unpacked. `revert --timeline` also compares keys, so if the manifests
 * hide a restore, the undo is refused.
 */

/** How long the report of a write waits for the stores. */
const MAX_WAIT_MILLIS = 5000;

interface TimelineSearch {
  readonly stores: readonly string[];
  /** Whether the undo will have a key to decrypt backups. */
  readonly hasKey: boolean;
  readonly status: () => Promise<StatusResponse>;
}

/**
 * Returns the timeline of a cluster that has just been written to. Returns undefined if the stores
 * have no backup of it, if they disagree, or if `revert` could not confirm the number.
 * @throws if a store or the cluster does not answer
 */
export async function presentTimeline(search: TimelineSearch): Promise<number | undefined> {
  const listings = await Promise.all(
    search.stores.map((store) => timelinesWithin(store, MAX_WAIT_MILLIS)),
  );
  // The cluster is asked last, so that a continuous backup cannot be ahead of its answer.
  const status = await search.status();
  const clusterId = status.header?.clusterId.toString(16);
  const numbers = listings
    .flatMap((timelines) => timelines.findLast((each) => each.clusterId === clusterId) ?? [])
    .map((each) => (canConfirm(each, status, search.hasKey) ? each.number : undefined));
  return new Set(numbers).size === 1 ? numbers[0] : undefined;
}

/** Whether the end of a timeline can be read, and nothing shows a restore after it. */
function canConfirm(timeline: TimelineOutline, status: StatusResponse, hasKey: boolean): boolean {
  const { backupPosition: stored, lastRevision, isDamaged, isEncrypted } = timeline;
  if (isDamaged || (isEncrypted && !hasKey)) return false;
  const present = {
    revision: status.header?.revision ?? 0,
    term: Number(status.raftTerm),
    index: Number(status.raftIndex),
  };
  const hasGoneBack = present.revision <= stored.revision || present.revision < lastRevision;
  return !hasGoneBack && compareLogs(stored, present) === undefined;
}

import { endOf } from '../../../storage/offline/log-coverage.js';
import { doubtsOfEnd } from '../../replay/examination/log-end.js';
import type { Losses } from '../context/losses.js';
import type { Remains } from '../context/remains.js';

/** How far a salvaged state goes. */
interface StateEnd {
  readonly revision: number;
  readonly index: number;
  /** The last entry that any member's database claims to have. */
  readonly claimedIndex: number;
}

/**
 * Adds a loss for each reason why clients may have been told of writes after the salvaged state.
 */
export function noteLaterWrites(
  { members, cluster, log }: Remains,
  { revision, index, claimedIndex }: StateEnd,
  losses: Losses,
): void {
  const lose = (reason: string): void => {
    const text = `writes after revision ${revision} may be lost: ${reason}`;
    losses.addChanges('later-writes', text, revision);
  };
  const { ofLogs, areTooFew } = doubtsOfEnd(members, cluster);
  for (const reason of ofLogs) lose(reason);
  if (log !== undefined && !losses.has('later-writes')) {
    const end = endOf(log.outline);
    if (Math.max(index, log.outline.hardState.commit, claimedIndex) > end)
      lose(`the log ends at entry ${end}`);
    else if (index < end) lose(`the snapshot of entry ${end} has no usable database`);
  }
  if (!areTooFew) return;
  const text = `other members of the cluster may have writes after revision ${revision}`;
  losses.addChanges('peers', text, revision);
}

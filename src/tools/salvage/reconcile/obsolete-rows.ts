import type { KeyText } from '../../../base/bytes.js';
import type { OutcomeComparison } from '../../../member/replay/comparison/compare-with-outcomes.js';
import type { LoggedWrite } from '../../../member/replay/comparison/last-writes.js';
import { factsOf } from '../../../member/replay/outcomes/stored-facts.js';
import { readDatabase } from '../../files/database/database.js';
import type { Merged } from './merge-copies.js';

/**
 * Finds the rows that a merge has taken from a backup or a free page to fill a gap, although a
 * compaction had removed them. Suppose that a backup has /a at revision 4, and that the database was
 * compacted at 9. That row is obsolete if the log deletes or replaces /a at revision 6, or if its
 * lease has ended. Left in the result, it would bring /a back, and the log's deletion would
 * look like an entry that the member had skipped.
 * @returns the revision of each such row, by its key
 */
export async function obsoleteRows(
  { view, newest, findings, losses, gaps }: Merged,
  comparison: OutcomeComparison | undefined,
): Promise<Map<KeyText, number>> {
  const obsolete = new Map<KeyText, number>();
  if (comparison === undefined || findings.borrowed.size === 0) return obsolete;
  const { writes, fits } = comparison;
  const { compacted, leases, hasAllLeases } = await readDatabase(view.fs, view.path, factsOf);
  const knowsLeases = hasAllLeases && !losses.has('leases') && newest.compacted >= compacted;
  const isCompacted = ({ isMade, revision }: LoggedWrite): boolean =>
    fits && isMade === true && revision.high <= compacted;
  const hasEnded = (lease: bigint): boolean => {
    if (lease === 0n || !knowsLeases || leases.has(lease)) return false;
    const logged = writes.leases.get(lease);
    if (logged === undefined) return true;
    if (!fits || logged.seconds !== undefined) return false;
    // If the rows of a later revocation are lost, this row tells that its key was among them.
    const { low, high } = logged.revision;
    return high <= compacted || !gaps.some((gap) => gap.low <= high && low <= gap.high);
  };
  for (const [key, { revision, lease }] of findings.borrowed) {
    const isReplaced = writes
      .of(key)
      .some((each) => isCompacted(each) && each.revision.low > revision);
    if (isReplaced || hasEnded(lease)) obsolete.set(key, revision);
  }
  return obsolete;
}

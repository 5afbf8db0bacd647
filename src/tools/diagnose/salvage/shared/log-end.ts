import { SEGMENT_BYTES } from '../../../../storage/wal/writer.js';
import { endOf } from '../../../logs/log-coverage.js';
import type { LogOutline } from '../../../logs/log-outline.js';
import type { Examination, OpenMember } from '../../../replay/examination/examine-member.js';
import { isOfDatabase } from '../../../replay/examination/finding.js';
import { isBlank } from '../../../replay/examination/judge-evidence.js';
import type { Losses } from './losses.js';
import type { Remains } from './remains.js';

/** Says why a member may have written entries after the last one in its log. */
export function endDoubtOf({ log, findings, database, reader }: OpenMember): string | undefined {
  if (log instanceof Error) return log.message;
  const trace = findings.find(({ kind }) => kind === 'log-end-lost');
  if (trace !== undefined) return trace.text;
  const { torn, lastIndex, segments } = log.outline;
  if (isEndDamaged(log.outline)) return 'the end of the log is damaged';
  // A crash tears only a write that was not acknowledged. But a disk that has lost the database may
  // have lost more of the log too, and no crash cuts a file, which has its length from the start.
  const isBehind = (database?.position?.appliedIndex ?? 0) < lastIndex;
  if (torn !== undefined && (findings.some(isOfDatabase) || (torn.kind === 'cut' && isBehind))) {
    return 'the log ends within a record, and the database does not confirm that end';
  }
  // A server cuts the unused space off a full file just before it begins the next one.
  const { bytes = 0, usedBytes, path } = segments.at(-1) ?? {};
  if (bytes !== usedBytes) return undefined;
  if (bytes >= SEGMENT_BYTES)
    return 'the last file of the log is full, and the next one is missing';
  // So does the repair of a torn write, which keeps a copy of the file.
  return isBehind && !reader?.files.brokenCopies.includes(`${path}.broken`)
    ? 'the last file of the log lacks its unused space, and the database does not confirm that end'
    : undefined;
}

/** Whether damage follows the last entry, so that it may have destroyed later ones. */
function isEndDamaged({ runs, damage }: LogOutline): boolean {
  const last = runs.at(-1);
  if (last === undefined) return damage.length > 0;
  const { name } = last.file;
  return (
    !last.isVerified ||
    damage.some(({ file, offset }) => file > name || (file === name && offset > last.offset))
  );
}

/**
 * Whether some voters have every committed entry among them, because each majority of the cluster
 * includes one of them. One directory of a larger cluster may just be an old copy.
 * @param members as the most up-to-date one knows them
 */
export function meetsEveryMajority(
  given: readonly Examination[],
  members: Examination['members'],
): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const { length } = voters.filter(({ id }) => given.some(({ self }) => self?.id === id));
  return 2 * length >= voters.length && (length > 1 || voters.length === 1);
}

export function hasItsEnd(member: OpenMember): boolean {
  return endDoubtOf(member) === undefined && !isBlank(member);
}

/** How far a salvaged state goes. */
interface StateEnd {
  readonly revision: number;
  readonly index: number;
  /** The last entry that any member's database claims to have. */
  readonly claimedIndex: number;
}

/** Notes why writes after the last one that is left may have been acknowledged. */
export function noteLaterWrites(
  { members, cluster, log }: Remains,
  { revision, index, claimedIndex }: StateEnd,
  losses: Losses,
): void {
  const lose = (reason: string): void => {
    const text = `writes after revision ${revision} may be lost: ${reason}`;
    losses.addChanges('later-writes', text, revision);
  };
  // A member that was emptied has forgotten what it had acknowledged.
  const given = members.length > 1 ? members.filter((each) => !isBlank(each)) : members;
  if (!meetsEveryMajority(given.filter(hasItsEnd), cluster)) {
    for (const member of members) {
      const doubt = endDoubtOf(member);
      if (doubt) lose(members.length > 1 ? `in ${member.files.dataDirectory}, ${doubt}` : doubt);
    }
  }
  if (log !== undefined && !losses.has('later-writes')) {
    const end = endOf(log.outline);
    if (Math.max(index, log.outline.hardState.commit, claimedIndex) > end)
      lose(`the log ends at entry ${end}`);
    else if (index < end) lose(`the snapshot of entry ${end} has no usable database`);
  }
  if (meetsEveryMajority(given, cluster)) return;
  const text = `other members of the cluster may have writes after revision ${revision}`;
  losses.addChanges('peers', text, revision);
}

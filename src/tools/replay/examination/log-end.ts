import type { LogOutline } from '../../../storage/offline/log-outline.js';
import { SEGMENT_BYTES } from '../../../storage/wal/writer.js';
import type { Examination, OpenMember } from './examine-member.js';
import { isOfDatabase } from './finding.js';
import { isBlank, lastIndexOf } from './judge-evidence.js';

/*
 * A log does not say where it should end, so a log that has lost its last entries can look sound.
 * These functions look for signs of such a loss, and decide whether the given members together must
 * have every write that a client was told of.
 */

/**
 * Says why a member may have written entries after the last one that its log still has. Returns
 * undefined if nothing suggests that.
 */
export function whyEndMayBeLost({
  log,
  findings,
  database,
  reader,
}: OpenMember): string | undefined {
  if (log instanceof Error) return log.message;
  const trace = findings.find(({ kind }) => kind === 'log-end-lost');
  if (trace !== undefined) return trace.text;
  const { torn, lastIndex, segments } = log.outline;
  if (isEndDamaged(log.outline)) return 'the end of the log is damaged';
  // A torn last record is normally harmless, because that write was never acknowledged. There are
  // two exceptions. If the database is damaged too, the disk may have lost more of the log. And if
  // the file itself ends within the record (`cut`), something has truncated it, because the server
  // gives a log file its full length when it creates it. That matters unless the database has the
  // log's last entry.
  const isBehind = (database?.position?.appliedIndex ?? 0) < lastIndex;
  if (torn !== undefined && (findings.some(isOfDatabase) || (torn.kind === 'cut' && isBehind))) {
    return 'the log ends within a record, and the database does not confirm that end';
  }
  // A log file normally ends with unused space. The server cuts that space off a full file just
  // before it begins the next file, so a last file without it suggests that another has followed.
  const { bytes = 0, usedBytes, path } = segments.at(-1) ?? {};
  if (bytes !== usedBytes) return undefined;
  if (bytes >= SEGMENT_BYTES)
    return 'the last file of the log is full, and the next one is missing';
  // The repair of a torn write cuts the unused space off too, but it keeps a `.broken` copy.
  return isBehind && !reader?.files.brokenCopies.includes(`${path}.broken`)
    ? 'the last file of the log lacks its preallocated space, and the database does not confirm that end'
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
 * Whether each committed entry must be in the log of at least one given member. A committed entry
 * is on a majority of the voters, so that holds if every majority includes a given member, as with
 * two of three voters. A single directory of a larger cluster never suffices, because it may just
 * be an old copy.
 * @param members the whole cluster, as the most up-to-date member knows it
 */
export function meetsEveryMajority(
  given: readonly Examination[],
  members: Examination['members'],
): boolean {
  const voters = members.filter(({ isLearner }) => !isLearner);
  const { length } = voters.filter(({ id }) => given.some(({ self }) => self?.id === id));
  return 2 * length >= voters.length && (length > 1 || voters.length === 1);
}

/** Whether a member's log can be trusted to have every entry that the member has acknowledged. */
export function hasItsEnd(member: OpenMember): boolean {
  return whyEndMayBeLost(member) === undefined && !isBlank(member);
}

/** Returns the whole cluster, as the most up-to-date of some members knows it. */
export function clusterOf(members: readonly OpenMember[]): Examination['members'] {
  const known = members.filter((each) => each.members.length > 0);
  return known.sort((a, b) => lastIndexOf(b) - lastIndexOf(a))[0]?.members ?? [];
}

/** Why clients may have been told of writes that none of some members has. */
interface EndDoubts {
  /** The signs of lost entries in their logs, unless the other logs make up for them. */
  readonly ofLogs: readonly string[];
  /** Whether a majority may have stored a write without any of them. */
  readonly areTooFew: boolean;
}

export function doubtsOfEnd(
  members: readonly OpenMember[],
  cluster: Examination['members'],
): EndDoubts {
  // A blank member has never heard from a leader. Its directory may have been emptied, so that it
  // has forgotten what it had acknowledged, and it does not count towards a majority.
  const given = members.length > 1 ? members.filter((each) => !isBlank(each)) : members;
  const suspects = meetsEveryMajority(given.filter(hasItsEnd), cluster) ? [] : members;
  const ofLogs = suspects.flatMap((member) => {
    const why = whyEndMayBeLost(member);
    if (why === undefined) return [];
    return members.length > 1 ? `in ${member.files.dataDirectory}, ${why}` : why;
  });
  return { ofLogs, areTooFew: !meetsEveryMajority(given, cluster) };
}

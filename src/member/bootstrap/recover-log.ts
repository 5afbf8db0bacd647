import { join } from 'node:path';
import { etcdkitLine } from '../../base/command-variables.js';
import { errorMessage } from '../../base/errors.js';
import { BOOTSTRAP_TERM } from '../../raft/bootstrap.js';
import { NONE } from '../../raft/types.js';
import type { WalIdentity } from '../../storage/wal/record-types.js';
import { writeHistory } from '../history/history-file.js';
import { MemberRemovedError } from '../member-removed-error.js';
import { formatId, type Member } from '../membership/member.js';
import type { PeerMembers } from '../ports/peer-calls.js';
import { keptDirectoryName, removeLog, setFilesAside } from '../repair/kept-files.js';
import { LostEntriesError } from '../repair/lost-entries-error.js';
import {
  finishRecovery,
  type RecoveryRecord,
  type Rejoining,
  readRecoveryRecord,
  removeRecoveryRecord,
  reportedIndexIn,
  writeRecoveryRecord,
} from '../repair/recovery-record.js';
import { RollbackCheck } from '../repair/rollback-check.js';
import { TermPoll } from '../repair/term-poll.js';
import { DataDirectoryError, makeDurableDirectory } from './directories.js';
import { logOptions } from './log-source.js';
import { createLog, logExists, readLog } from './open-log.js';
import type { OpeningOptions, OpenMemberOptions } from './open-member-options.js';
import { type Remains, readRemains } from './remains.js';

/**
 * Begins the recovery of a member whose log has lost entries. {@link continueRecovery} then replaces
 * its files with an empty log in a new term, and the member catches up like a new one. It does not
 * vote until it has an entry of that term, because only then does it have again every entry that
 * was committed with its help.
 *
 * Nothing is changed until a majority of the other voters has answered. The recovery is called off if
 * the member that reported the loss has started anew by then, or if all voters were rolled back.
 * @throws DataDirectoryError if there is no other voter
 */
export async function recoverLog(
  options: OpenMemberOptions,
  cause: LostEntriesError,
): Promise<void> {
  const { fs, clock, logger, directories, settings } = options;
  const remains = await readRemains(options);
  const knownUrls = options.forceNewCluster === true ? [] : otherVoters(options, remains);
  const salvage = salvageAdvice(options);
  if (knownUrls.length === 0) {
    throw new DataDirectoryError(
      `${errorMessage(cause)}. There is no other member to recover the log from, and nothing was changed. To save what is left, ${salvage}`,
      { cause },
    );
  }
  logger.error('the log has lost entries; recovering from the other members', {
    error: errorMessage(cause),
  });
  options.onRepair?.('log');
  const rejoining = await new TermPoll({
    ...options,
    ...settings,
    knownUrls,
    identity: remains.identity,
    witness: cause.witness,
    rollback: await rollbackCheck(options, cause),
    identify: (list) => identify(options, remains, list),
    lastResort: `stop all members, and follow the advice of "etcdkit pick-survivor" for the data directories that are left. If only this one is left, ${salvage}`,
    removedError: () => new MemberRemovedError(),
  }).run();
  if (rejoining === undefined) {
    await removeRecoveryRecord(options);
    logger.warn(
      'the member that reported the loss has started anew or was rolled back, so the log is not recovered',
    );
    return;
  }
  const keptIn = keptDirectoryName(clock.wallMillis());
  await writeRecoveryRecord(fs, directories.member, {
    ...rejoining,
    keptIn,
    step: 'setting-aside',
  });
}

/** Returns undefined unless a leader's report is the only evidence against the log. */
async function rollbackCheck(
  options: OpenMemberOptions,
  { message }: LostEntriesError,
): Promise<RollbackCheck | undefined> {
  const lostIndex = reportedIndexIn(message);
  if (lostIndex === undefined) return undefined;
  try {
    const { lastIndex: index, termAt } = await readLog(logOptions(options));
    const logTerm = termAt(index) ?? 0;
    return logTerm > BOOTSTRAP_TERM
      ? new RollbackCheck(options, lostIndex, { index, logTerm })
      : undefined;
  } catch (error) {
    if (error instanceof LostEntriesError) return undefined;
    throw error;
  }
}

/**
 * Continues a recovery that an earlier start has begun. Returns undefined if there is none, or if
 * the member has caught up.
 * @throws LostEntriesError if the recovery has to start from the beginning
 */
export async function continueRecovery(options: OpeningOptions): Promise<Rejoining | undefined> {
  const { fs, directories } = options;
  const record = await readRecoveryRecord(fs, directories.member);
  if (record === undefined) return undefined;
  if (record.step === 'noticed') {
    const { evidence, witness } = record;
    if (witness !== undefined || !(await hasNewLog(options))) {
      throw new LostEntriesError(evidence, { witness: witness ?? [] });
    }
    // Earlier releases also took restored members for emptied ones. The first contact with the
    // peers shows again what this member is.
    await removeRecoveryRecord(options);
    return undefined;
  }
  await replaceLog(options, record);
  const log = await readLog(logOptions(options));
  if (log.term < record.term) {
    throw new LostEntriesError(`the log in ${directories.wal} is older than its last recovery`);
  }
  if ((log.termAt(log.lastIndex) ?? 0) >= record.term) {
    await finishRecovery(options);
    return undefined;
  }
  if (options.forceNewCluster === true) {
    throw new DataDirectoryError(
      `this member has lost entries and has not caught up yet, so --force-new-cluster would lose writes. Use another member, or "etcdkit salvage" on ${join(directories.data, record.keptIn)}`,
    );
  }
  options.onRepair?.('log');
  return record;
}

/** Whether there is a log, and no leader has written to it. */
async function hasNewLog(options: OpenMemberOptions): Promise<boolean> {
  if (!(await logExists(logOptions(options)))) return false;
  const log = await readLog(logOptions(options));
  return (log.termAt(log.lastIndex) ?? 0) <= BOOTSTRAP_TERM;
}

/** Carries out the steps of a recovery that change files, from the step in the record on. */
async function replaceLog(
  options: OpeningOptions,
  record: Exclude<RecoveryRecord, { step: 'noticed' }>,
): Promise<void> {
  const { fs, logger, directories, history } = options;
  const { identity, term, keptIn } = record;
  if (record.step === 'catching-up') return;
  await makeDurableDirectory(fs, directories.wal);
  if (record.step === 'setting-aside') {
    const kept = await setFilesAside(fs, directories, keptIn);
    logger.warn('kept the old log and database; delete them when you do not need them', { kept });
    // The history id's file has been moved too. A member saves its id only when it learns a part of
    // it, so a complete one must be written again. After a crash right here it has neither the id
    // nor any data, and learns both from its leader.
    if (history.own.id.firstRequest !== undefined) await writeHistory(options, history.own);
    await writeRecoveryRecord(fs, directories.member, { ...record, step: 'creating-log' });
  }
  // A crash may have left a new log without its term.
  await removeLog(fs, directories.wal);
  const wal = await createLog(logOptions(options), identity);
  await wal.save({ term, vote: NONE, commit: 0 }, []).finally(() => wal.close());
  await writeRecoveryRecord(fs, directories.member, { ...record, step: 'catching-up' });
}

/** Tells how to save the data of a member that nobody can repair. */
export function salvageAdvice({ directories }: OpenMemberOptions): string {
  const { data, wal, member } = directories;
  const log = wal.startsWith(`${member}/`) ? [] : ['--wal-dir', wal];
  const target = `${data.replace(/\/+$/, '')}.salvaged`;
  return `run "${etcdkitLine(['salvage', data, ...log, '--to', target])}" and start the server on the new directory`;
}

/**
 * Returns the peer URLs of the members to ask, or none if no other voter exists. The flags may be
 * outdated, so they decide that only if no file lists the members.
 */
function otherVoters(options: OpenMemberOptions, remains: Remains): (readonly string[])[] {
  const { peerUrls, name } = options.initialCluster;
  const configured = [...peerUrls].filter(([other]) => other !== name).map(([, urls]) => urls);
  const { members, identity } = remains;
  if (members.length === 0) return configured;
  if (members.length === 1 && identity === undefined) return [];
  const others = members.filter((member) => !member.isLearner && !isOwn(options, remains, member));
  return others.length === 0 ? [] : [...others.map((member) => member.peerUrls), ...configured];
}

function isOwn(
  { initialCluster }: OpenMemberOptions,
  { identity }: Remains,
  member: Member,
): boolean {
  if (identity !== undefined) return member.id === identity.memberId;
  return member.peerUrls.some((url) => initialCluster.advertisedPeerUrls.includes(url));
}

/**
 * Finds this member in the list of another member: by its id, or by its peer URLs if no log is left.
 * @throws DataDirectoryError if the database belongs to another member than the listed one
 */
function identify(
  options: OpenMemberOptions,
  remains: Remains,
  { clusterId, members }: PeerMembers,
): WalIdentity | undefined {
  const own = members.find((member) => isOwn(options, remains, member));
  if (own === undefined) return undefined;
  if (remains.identity !== undefined) return remains.identity;
  if (remains.members.length > 0 && !remains.members.some(({ id }) => id === own.id)) {
    throw new DataDirectoryError(
      `there is no log in ${options.directories.wal}, and the database in ${options.directories.snap} is not that of member ${formatId(own.id)}, which has this peer URL now; empty the data directory`,
    );
  }
  return { clusterId, memberId: own.id };
}

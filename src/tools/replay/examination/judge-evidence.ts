import { join } from 'node:path';
import { FOREIGN_DATABASE, OWN_DATABASE } from '../../../member/bootstrap/take-over.js';
import { formatId } from '../../../member/membership/member.js';
import { REPAIRS } from '../../../member/repair/damaged-file.js';
import {
  committedSnapshots,
  endOf,
  lastSoundIndex,
  termAt,
} from '../../../storage/offline/log-coverage.js';
import type { LogOutline } from '../../../storage/offline/log-outline.js';
import { snapshotIndexOf } from '../../files/members/outdated-database.js';
import type { LogVerdict } from '../../wal/verify-log.js';
import type { MemberEvidence } from './evidence.js';
import { faultOf } from './examine-database.js';
import type { Finding } from './finding.js';
import { receivedIndexOf } from './member-files.js';

/*
 * The rules that turn what `examine-member.ts` has read from a member's files into findings, such
 * as "the log has lost its end". Each finding says whether a server would still start. Nothing here
 * reads a file, so the rules can be tested on plain objects.
 */

/** Whether the member's own database says that it was removed from its cluster. */
export function isRemoved({ log, database, isDatabaseForeign }: MemberEvidence): boolean {
  if (log instanceof Error || isDatabaseForeign) return false;
  return database?.cluster?.removed.includes(formatId(log.outline.identity.memberId)) === true;
}

/** Returns the last entry of which the log or the database knows. */
export function lastIndexOf({ log, database }: MemberEvidence): number {
  return Math.max(
    log instanceof Error ? 0 : endOf(log.outline),
    database?.position?.appliedIndex ?? 0,
  );
}

/** Whether a member has started, but has never heard from a leader. */
export function isBlank({ log }: MemberEvidence): boolean {
  if (log instanceof Error) return false;
  return log.outline.lastTerm <= 1 && log.outline.snapshots.every(({ index }) => index === 0);
}

/** Judges the files of a member. The result depends only on the evidence. */
export function findingsOf(evidence: MemberEvidence): readonly Finding[] {
  const { log, files } = evidence;
  if (log instanceof Error) {
    return [
      fatal('log-missing', log.message),
      ...unfinishedRecovery(evidence),
      ...databaseFaults(evidence),
      ...absence(evidence),
    ];
  }
  const own = [...logDamage(evidence, log.verdict, log.outline), ...databaseFaults(evidence)];
  // The remaining rules compare files with each other. The files of a running member were read at
  // different times, so a mismatch between them proves nothing.
  if (files.isInUse) return own;
  if (files.choice !== undefined && files.choice.program === undefined) {
    return [fatal('database-undecided', files.choice.reason), ...own];
  }
  return [
    ...own,
    ...unusedDatabase(evidence),
    ...otherRun(evidence),
    ...unfinishedRecovery(evidence),
    ...lostEnd(evidence, log.outline),
    ...lostStart(evidence, log.verdict, log.outline),
    ...absence(evidence, log.outline),
    ...outdatedDatabase(evidence, log.outline),
  ];
}

function fatal(kind: Finding['kind'], text: string, etcdText?: string): Finding {
  return { kind, effect: 'fatal', text, etcdText };
}

/** Returns the index of the newest snapshot that a start may use; 0 if there is none. */
function startIndex(outline: LogOutline): number {
  return committedSnapshots(outline).at(-1)?.index ?? 0;
}

/** Returns the index in a file's name: that of the first entry that was written to it. */
function firstIndexOf(segment: string): number {
  return Number.parseInt(segment.slice(17, 33), 16);
}

/**
 * Judges damage in the log. Damage within the last write is a torn write, which a server cuts off
 * at its start without harm. Any other damage may have destroyed entries. To tell the two apart,
 * the examination has read the log with the server's own code, and `start` is the result.
 */
function logDamage(
  { files, start }: MemberEvidence,
  { damage, torn }: LogVerdict,
  outline: LogOutline,
): Finding[] {
  if (damage === undefined) {
    const isRefused = torn !== undefined && start instanceof Error && !files.isInUse;
    return isRefused ? [fatal('log-end-lost', start.message)] : [];
  }
  const text = `the log is damaged in ${damage.file} at offset ${damage.offset}: ${damage.reason}`;
  if (start === undefined || start instanceof Error) return [fatal('log-damaged', text)];
  const { firstFile, lastFile, endOffset } = start;
  const before = [damage, ...outline.damage].filter(
    ({ file, offset }) => file !== lastFile || offset < endOffset,
  );
  if (before.length === 0) return [{ kind: 'log-torn', effect: 'none', text }];
  // etcd reads all files at its start, and etcdkit only those from its newest snapshot on.
  const isPassed =
    files.program === 'etcdkit' &&
    before.every(({ file, offset }) => file < firstFile || (file === firstFile && offset === 0));
  return [{ kind: 'log-damaged', effect: isPassed ? 'passed' : 'fatal', text }];
}

function unfinishedRecovery({ recovery }: MemberEvidence): Finding[] {
  if (recovery === undefined) return [];
  const detail =
    recovery.step === 'noticed' ? recovery.evidence : `its old files are in ${recovery.keptIn}`;
  return [
    fatal('log-end-lost', `the member has lost entries and has not caught up yet: ${detail}`),
  ];
}

function databaseFaults({ database, isDatabaseForeign }: MemberEvidence): Finding[] {
  if (database === undefined) return [];
  const { path, position } = database;
  const fault = faultOf(database);
  const foreign = `the database ${path} belongs to another cluster: it has none of the members that the log names`;
  const version = position?.versionError?.isOfLaterRelease
    ? position.versionError.message
    : undefined;
  return [
    ...(version === undefined
      ? []
      : [fatal('database-damaged', `the database ${path} cannot be used: ${version}`, version)]),
    ...(fault === undefined
      ? []
      : [fatal('database-damaged', `the database ${path} ${fault}`, `the database ${fault}`)]),
    ...(isDatabaseForeign ? [fatal('database-foreign', foreign)] : []),
  ];
}

function unusedDatabase({ files: { choice } }: MemberEvidence): Finding[] {
  if (choice === undefined) return [];
  const text = `the directory has two databases, and that of ${choice.program} is used: ${choice.reason}`;
  return [{ kind: 'database-unused', effect: 'none', text }];
}

/** A server treats this like lost entries: the log lacks those that the database has applied. */
function otherRun({ database, conflict, isDatabaseForeign }: MemberEvidence): Finding[] {
  if (conflict === undefined || isDatabaseForeign) return [];
  const text = `the database ${database?.path} ${conflict}: they are from different copies of the data directory`;
  return [fatal('log-end-lost', text)];
}

/** Finds traces of entries that were written after those with which the log ends. */
function lostEnd(evidence: MemberEvidence, outline: LogOutline): Finding[] {
  const { files, database, isDatabaseForeign, start, members } = evidence;
  const { snapNames = [] } = files;
  const { term: loggedTerm } = outline.hardState;
  // If a start would cut off a torn write, the commit index in that write goes with its entries.
  const { commit } = start === undefined || start instanceof Error ? outline.hardState : start;
  const end = start === undefined || start instanceof Error ? endOf(outline) : start.lastIndex;
  const { appliedIndex = 0, term = 0 } = (isDatabaseForeign ? undefined : database?.position) ?? {};
  const lost = (text: string, etcdText?: string) =>
    fatal('log-end-lost', `${text}: a part of the log is missing`, etcdText);
  const found: Finding[] = [];
  if (commit > end)
    found.push(lost(`entries up to ${commit} are committed, but the log ends at ${end}`));
  // The database is compared with the log's last entry, and not with its commit index as etcd does.
  // The commit index is written without a sync, so after a crash it may be below the database's.
  if (appliedIndex > end) {
    found.push(
      lost(
        `the log ends at entry ${end}, but the database has all up to ${appliedIndex}`,
        `backend.ConsistentIndex (${appliedIndex}) must be <= WAL.HardState.commit (${commit})`,
      ),
    );
  }
  if (term > Math.max(loggedTerm, outline.lastTerm)) {
    found.push(
      lost(
        `the log ends in term ${loggedTerm}, but the database has an entry of term ${term}`,
        `backend.Term (${term}) must be <= WAL.HardState.term (${loggedTerm})`,
      ),
    );
  }
  // The log is long enough, but ends with entries of an earlier leader. The part in which a later
  // leader replaced them is lost.
  const entryTerm = termAt(outline, appliedIndex) ?? term;
  if (found.length === 0 && entryTerm < term && members.length > 1) {
    found.push(
      lost(
        `the database has entry ${appliedIndex} of term ${term}, but the log has one of term ${entryTerm}`,
      ),
    );
  }
  // A `.snap` file beyond the log's end shows a loss, unless it came from the leader: such a
  // snapshot is stored before the log records it.
  const received = snapNames.map(receivedIndexOf);
  const later = snapNames.findLast((name) => {
    const index = snapshotIndexOf(name);
    return index > end && !received.includes(index);
  });
  // The run that has left a second database may have left such files too.
  if (later !== undefined && found.length === 0 && files.choice === undefined) {
    found.push(
      lost(`the log ends at entry ${end}, but ${later} is of entry ${snapshotIndexOf(later)}`),
    );
  }
  return found;
}

/**
 * Checks that the log has every entry after the snapshot from which the server starts. etcd up to
 * 3.6 takes the newest snapshot whose `.snap` file it can read. etcd 3.7 and etcdkit need no such
 * file.
 */
function lostStart(
  { files, database }: MemberEvidence,
  { snapshots = [], damage }: LogVerdict,
  outline: LogOutline,
): Finding[] {
  const needsFile = files.program === 'etcd' && database?.position?.storageVersion !== '3.7';
  const newest = startIndex(outline);
  const usable = snapshots.filter(({ isRecorded, fault }) => isRecorded && fault === undefined);
  const start = needsFile
    ? Math.max(0, ...usable.map(({ name }) => snapshotIndexOf(name)))
    : newest;
  const first = firstIndexOf(outline.segments[0]?.name ?? '');
  const isCovered = (index: number) =>
    first <= index && lastSoundIndex(outline, index) >= Math.max(newest, outline.lastIndex);
  const isLost = damage === undefined && !isCovered(start);
  const faults = snapshots.flatMap(({ name, fault }): Finding[] => {
    if (fault === undefined) return [];
    const text = `${join(files.snapDirectory, name)}: ${fault}`;
    const effect = isLost && needsFile && snapshotIndexOf(name) > start ? 'fatal' : 'none';
    return [{ kind: 'snapshot-file', effect, text }];
  });
  if (!isLost) return faults;
  const entry = outline.gaps.at(-1)?.to ?? Math.max(first, outline.firstIndex) - 1;
  const lacking = isCovered(newest) ? 'no usable .snap file' : 'no snapshot in it';
  const text = `the log begins with entry ${entry + 1}, but ${lacking} covers the earlier entries`;
  return [...faults, fatal('log-start-lost', text)];
}

/** Judges a database that is missing or empty. The log may have all that it held. */
function absence({ files, database }: MemberEvidence, outline?: LogOutline): Finding[] {
  if (database !== undefined) return [];
  const { program, snapDirectory, snapNames } = files;
  const name = program === 'etcdkit' ? OWN_DATABASE : FOREIGN_DATABASE;
  const state = snapNames?.includes(name) === true ? 'empty' : 'missing';
  const text = `the database ${join(snapDirectory, name)} is ${state}`;
  // A repair has set the database aside, and fetches the state again.
  const isInRepair = snapNames?.includes(REPAIRS) === true;
  const isRebuilt =
    !isInRepair && outline !== undefined && startIndex(outline) === 0 && outline.firstIndex <= 1;
  return [{ kind: 'database-missing', effect: isRebuilt ? 'none' : 'fatal', text }];
}

/** Finds a database that is sound in itself, but lacks entries that a start would not apply. */
function outdatedDatabase(
  { database, isDatabaseForeign }: MemberEvidence,
  outline: LogOutline,
): Finding[] {
  const applied = database?.position?.appliedIndex;
  const needed = startIndex(outline);
  if (applied === undefined || applied >= needed || isDatabaseForeign) return [];
  return [
    fatal(
      'database-behind',
      `the database ${database?.path} is older than its log allows: it ends at entry ${applied}, and the log resumes after entry ${needed}`,
      `backend.ConsistentIndex (${applied}) must be >= last snapshot index (${needed})`,
    ),
  ];
}

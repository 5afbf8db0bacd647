import { join } from 'node:path';
import { CleanupStack } from '../../../base/cleanup-stack.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { FOREIGN_DATABASE, OWN_DATABASE } from '../../../member/database-choice/choose-database.js';
import { ownDatabaseConflict } from '../../../member/database-choice/own-database.js';
import { readRecoveryRecord } from '../../../member/repair/recovery-record.js';
import { LogContents } from '../../../member/replay/state/log-contents.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import { committedSnapshots } from '../../../storage/offline/log-coverage.js';
import { readSnapshotFile } from '../../../storage/offline/log-directory.js';
import type { LogOutline } from '../../../storage/offline/log-outline.js';
import type { LogReader } from '../../../storage/offline/log-reader.js';
import { decodeV2Store, hasV2UserData } from '../../../storage/snap/v2-store-json.js';
import { snapshotIndexOf } from '../../files/members/outdated-database.js';
import { type CheckedLog, openCheckedLog } from '../../wal/verify-log.js';
import type { MemberEvidence } from './evidence.js';
import {
  attempt,
  type ExaminedDatabase,
  examineDatabase,
  glanceAtDatabase,
  isOfOtherCluster,
  type Progress,
  resultOf,
  withAgreement,
} from './examine-database.js';
import type { Finding } from './finding.js';
import { findingsOf } from './judge-evidence.js';
import { knownMembers, type MemberList, startingList } from './known-members.js';
import {
  type MemberFiles,
  type MemberPlace,
  memberFiles,
  receivedIndexOf,
} from './member-files.js';
import { startOfLog } from './start-of-log.js';

/*
 * The examination of a stopped member, which `doctor`, `verify`, `salvage` and `pick-survivor`
 * share, so that they all judge the same files alike. This file reads the log, the `.snap` files
 * and the database. `judge-evidence.ts` turns what it has read into findings.
 */

/** What a member's log, snapshot files and database say, and the faults that were found in them. */
export interface Examination extends MemberEvidence {
  readonly findings: readonly Finding[];
}

export interface ExaminationOptions extends MemberPlace {
  /** Whether only the log matters. Of the database, only a few small buckets are then read. */
  readonly isOfLog?: boolean;
}

/**
 * Examines the files of a member. Changes nothing. Damage is no error.
 * @throws DatabaseChangedError, ErrnoException
 */
export function examineMember(
  fs: Fs,
  place: ExaminationOptions,
  onProgress?: Progress,
): Promise<Examination> {
  return withMembers(fs, [place], onProgress, async ([member]) => member as Examination);
}

export interface OpenMember extends Examination {
  readonly reader: LogReader | undefined;
}

/** Like {@link examineMember} for each place, and keeps the logs open for `work`. */
export async function withMembers<T>(
  fs: Fs,
  places: readonly ExaminationOptions[],
  onProgress: Progress | undefined,
  work: (members: readonly OpenMember[]) => Promise<T>,
): Promise<T> {
  const cleanups = new CleanupStack();
  const members: OpenMember[] = [];
  try {
    for (const { isOfLog = false, ...place } of places) {
      const files = await memberFiles(fs, place);
      const opened = await attempt(() => openLog(fs, files, isOfLog, onProgress));
      const reader = resultOf(opened)?.reader;
      cleanups.add(() => reader?.close());
      const examine = (path: string) =>
        isOfLog ? glanceAtDatabase(fs, path) : examineDatabase(fs, path, onProgress);
      const used = await usedDatabase(fs, files, reader?.outline, examine);
      const { memberEntries } = await LogContents.of(isOfLog ? undefined : reader);
      const membership = await membershipOf(fs, files, reader, memberEntries, used);
      const isComparable =
        used?.verdict !== undefined && !membership.isDatabaseForeign && !files.isInUse;
      const evidence: MemberEvidence = {
        files,
        log:
          opened instanceof Error
            ? opened
            : { verdict: opened.verdict, outline: opened.reader.outline },
        start: await startOfFlawedLog(fs, files, resultOf(opened)),
        recovery: await readRecoveryRecord(fs, join(files.dataDirectory, 'member')),
        database: isComparable ? await withAgreement(fs, used, reader) : used,
        conflict: reader && (await conflictOf(fs, files, used)),
        ...membership,
      };
      members.push({ ...evidence, findings: findingsOf(evidence), reader });
    }
    return await work(members);
  } finally {
    await cleanups.unwind();
  }
}

async function conflictOf(
  fs: Fs,
  { snapDirectory: snap, walDirectory: wal, isInUse }: MemberFiles,
  used: ExaminedDatabase | undefined,
): Promise<string | undefined> {
  if (isInUse || used?.path !== join(snap, OWN_DATABASE)) return undefined;
  // Files that cannot be read have findings of their own.
  return resultOf(await attempt(() => ownDatabaseConflict(fs, { snap, wal })));
}

async function startOfFlawedLog(fs: Fs, { program }: MemberFiles, log: CheckedLog | undefined) {
  if ((log?.verdict.damage ?? log?.verdict.torn) === undefined) return undefined;
  return log && startOfLog(fs, log.reader.files.directory, program);
}

function openLog(
  fs: Fs,
  files: MemberFiles,
  isOfLog: boolean,
  onProgress?: Progress,
): Promise<CheckedLog> {
  const { dataDirectory, walDirectory, hasOwnWalDirectory, snapDirectory, snapNames } = files;
  const path = hasOwnWalDirectory ? walDirectory : dataDirectory;
  const options = { snapDirectory: snapNames && snapDirectory, onProgress };
  if (isOfLog) return openCheckedLog(fs, path, options);
  return LogContents.whileOpening((onEntry) => openCheckedLog(fs, path, { ...options, onEntry }));
}

/**
 * Examines the database that a start would use. That is the member's own, unless it is older than
 * the newest snapshot in the log. A start then takes the database that a leader has sent with that
 * snapshot.
 */
async function usedDatabase(
  fs: Fs,
  { snapDirectory, snapNames = [], program }: MemberFiles,
  outline: LogOutline | undefined,
  examine: (path: string) => Promise<ExaminedDatabase>,
): Promise<ExaminedDatabase | undefined> {
  const needed = (outline && committedSnapshots(outline).at(-1)?.index) ?? 0;
  const names = [
    ...snapNames.filter((name) => name === (program === 'etcd' ? FOREIGN_DATABASE : OWN_DATABASE)),
    ...snapNames.filter((name) => needed > 0 && receivedIndexOf(name) === needed),
  ];
  let first: ExaminedDatabase | undefined;
  for (const name of names) {
    const path = join(snapDirectory, name);
    // A start takes an empty file for a new database.
    if ((await fs.stat(path))?.size === 0) continue;
    const examined = atLeastAt(await examine(path), receivedIndexOf(name));
    if (examined.fault !== undefined) return examined;
    if ((examined.position?.appliedIndex ?? 0) >= needed) return examined;
    first ??= examined;
  }
  return first;
}

/**
 * Raises a database's applied index to `index`. A database that a leader has sent may store a lower
 * index than that of the snapshot with which it came.
 */
export function atLeastAt(database: ExaminedDatabase, index: number): ExaminedDatabase {
  const { position } = database;
  if (position === undefined || position.appliedIndex >= index) return database;
  return { ...database, position: { ...position, appliedIndex: index } };
}

async function membershipOf(
  fs: Fs,
  files: MemberFiles,
  log: LogReader | undefined,
  entries: readonly EntryFields[],
  database: ExaminedDatabase | undefined,
): Promise<
  Pick<MemberEvidence, 'self' | 'members' | 'loggedIds' | 'isDatabaseForeign' | 'hasV2Keys'>
> {
  const snapshot = await newestList(fs, files);
  const loggedIds = [...knownMembers(snapshot, entries).byId.keys(), ...(snapshot?.removed ?? [])];
  const isDatabaseForeign =
    database !== undefined && log !== undefined && isOfOtherCluster(database, log, loggedIds);
  const { position, cluster } = (isDatabaseForeign ? undefined : database) ?? {};
  const stored = position && cluster && { index: position.appliedIndex, members: cluster.members };
  const { byId, current } = knownMembers(startingList(log, snapshot, stored), entries, stored);
  const id = log?.outline.identity.memberId ?? 0n;
  const hasV2Keys = snapshot?.hasV2Keys === true;
  const only = current.length === 1 ? current[0] : undefined;
  return {
    self: id === 0n ? only : byId.get(id),
    members: current,
    loggedIds,
    isDatabaseForeign,
    hasV2Keys,
  };
}

/** Returns the members in the newest `.snap` file that can be read. */
async function newestList(
  fs: Fs,
  { snapDirectory, snapNames = [] }: MemberFiles,
): Promise<
  (MemberList & { readonly removed: readonly bigint[]; readonly hasV2Keys: boolean }) | undefined
> {
  for (const name of snapNames.filter((each) => snapshotIndexOf(each) > 0).toReversed()) {
    const list = await attempt(async () => {
      const { index, data } = await readSnapshotFile(fs, join(snapDirectory, name));
      const { members = [], removed = [] } = data.length === 0 ? {} : decodeV2Store(data);
      return { index, members, removed, hasV2Keys: data.length > 0 && hasV2UserData(data) };
    });
    if (!(list instanceof Error) && list.members.length > 0) return list;
  }
  return undefined;
}

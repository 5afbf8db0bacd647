/**
 * Turns the examination of data directories (`replay/examination/`) into the doctor's facts: whose
 * directory each is, what is damaged in it, and whether its keys differ from those in the others.
 */

import { basename, join, resolve } from 'node:path';
import type { Fs } from '../../../base/platform/files/fs.js';
import { ToolError } from '../../../base/tool-error.js';
import { FOREIGN_DATABASE, OWN_DATABASE } from '../../../member/bootstrap/take-over.js';
import { formatId, type Member } from '../../../member/membership/member.js';
import { MAX_REPAIRS, recentRepairs } from '../../../member/repair/damaged-file.js';
import { isKeptDirectoryName } from '../../../member/repair/kept-files.js';
import { DatabaseChangedError, rowsOf } from '../../../storage/offline/database.js';
import { readDatabase } from '../../files/database/database.js';
import {
  compareMembers,
  mismatchOf,
  pairText,
  reachOf,
} from '../../replay/examination/compare-members.js';
import { type DirectoryPlace, directoryPlace } from '../../replay/examination/directory-place.js';
import {
  attempt,
  glanceAtDatabase,
  type Progress,
  resultOf,
  uncheckedRevisionOf,
} from '../../replay/examination/examine-database.js';
import { type OpenMember, withMembers } from '../../replay/examination/examine-member.js';
import { type Finding, isOfDatabase, noteOf } from '../../replay/examination/finding.js';
import { isBlank, isRemoved, lastIndexOf } from '../../replay/examination/judge-evidence.js';
import { keyCountsOf, storedKeyLines } from '../../replay/examination/key-grades.js';
import {
  type MemberFiles,
  type MemberPlace,
  memberFiles,
} from '../../replay/examination/member-files.js';
import { gradeStoredKeys } from '../../replay/examination/stored-keys.js';
import type { DirectoryFacts, MemberFacts } from '../facts.js';
import { v2DataOf } from './v2-data.js';

/** Examines the data directory of a stopped member. Changes nothing. */
export async function examineDirectory(
  fs: Fs,
  place: MemberPlace,
  onProgress?: Progress,
): Promise<DirectoryFacts> {
  return (await examineDirectories(fs, [place], onProgress))[0] as DirectoryFacts;
}

/**
 * Checks that a path which the user has named is the data directory of a member.
 * @param mayBeEmpty whether to accept an empty directory too. That is of use if the cluster is
 *   examined as well, because the running members can tell whether one of them has lost its data.
 * @throws ToolError
 */
export async function requireDataDirectory(
  fs: Fs,
  path: string,
  mayBeEmpty: boolean,
): Promise<void> {
  if ((await fs.stat(path))?.isDirectory !== true) {
    const message = `${path}: no such directory, and not an endpoint like 127.0.0.1:2379`;
    throw new ToolError('invalid-argument', message);
  }
  // The root of a new ext4 file system has the directory lost+found.
  const isEmpty = (await fs.readDirectory(path)).every((name) => name === 'lost+found');
  if ((await fs.stat(join(path, 'member'))) === undefined && !(isEmpty && mayBeEmpty)) {
    const message = `${path}: this is not the data directory of a member: it has no directory "member"`;
    throw new ToolError('invalid-argument', message);
  }
}

/** Examines several directories, and compares the keys of those that belong to one cluster. */
export async function examineDirectories(
  fs: Fs,
  places: readonly MemberPlace[],
  onProgress?: Progress,
): Promise<DirectoryFacts[]> {
  const found: DirectoryFacts[] = [];
  for (const place of places) found.push(await basicFacts(fs, place));
  const stopped = places.filter((_, at) => {
    const { isInUse, isKeptCopy, isEmpty } = found[at] as DirectoryFacts;
    return !isInUse && !isKeptCopy && !isEmpty;
  });
  return withMembers(fs, stopped, onProgress, async (members) => {
    for (const cluster of groupedByCluster(members)) {
      // Keys are not compared if the directories have different histories, as across a restore.
      const mismatch = await mismatchOf(cluster);
      const comparison = await compareMembers(fs, mismatch ? [] : cluster);
      for (const member of cluster) {
        const at = places.indexOf(stopped[members.indexOf(member)] as MemberPlace);
        const facts = await factsOfStopped(fs, member, found[at] as DirectoryFacts);
        // A note that the directories do not belong together is about all of them. Only the first
        // directory gets it, so that it is printed once.
        const note = member === members[0] ? (mismatch ?? (await mismatchOf(members))) : undefined;
        const foreignPaths = mismatch ? await foreignPathsOf(member, cluster) : [];
        found[at] = withComparison(
          { ...facts, foreignPaths },
          member.files.dataDirectory,
          comparison,
          note,
        );
      }
    }
    return found;
  });
}

function groupedByCluster(members: readonly OpenMember[]): OpenMember[][] {
  const clusterOf = ({ reader }: OpenMember) => reader?.outline.identity.clusterId ?? 0n;
  const ids = [...new Set(members.map(clusterOf))];
  return ids.map((id) => members.filter((member) => clusterOf(member) === id));
}

async function foreignPathsOf(
  member: OpenMember,
  cluster: readonly OpenMember[],
): Promise<string[]> {
  const paths: string[] = [];
  for (const other of cluster) {
    if (other !== member && (await mismatchOf([member, other])))
      paths.push(other.files.dataDirectory);
  }
  return paths;
}

/** Adds what the comparison with the other directories has shown about the directory at `path`. */
function withComparison(
  facts: DirectoryFacts,
  path: string,
  { differences, disputed }: Awaited<ReturnType<typeof compareMembers>>,
  note: string | undefined,
): DirectoryFacts {
  const own = differences.filter(({ sides }) => sides.some(({ name }) => name === path));
  return {
    ...facts,
    notes: [...(facts.notes ?? []), ...(note ? [note] : [])],
    differences: disputed.includes(path) ? own.map(pairText) : [],
  };
}

/**
 * Returns the facts about a directory that need no examination of its log and its keys. Three kinds
 * of directory get no further facts: one that is in use, one that is empty, and the copy of its old
 * files that an etcdkit member keeps when it repairs its log.
 */
async function basicFacts(fs: Fs, place: MemberPlace): Promise<DirectoryFacts> {
  const { dataDirectory: path } = place;
  const files = await memberFiles(fs, place);
  const { program, isInUse } = files;
  const walDirectory = place.walDirectory || undefined;
  const exists = (await fs.stat(path)) !== undefined;
  const freeBytes = exists ? await fs.availableBytes?.(path) : undefined;
  const base = { path, absolutePath: resolve(path), walDirectory, program, isInUse, freeBytes };
  const nobody = { memberId: '', clusterId: '', self: undefined, members: [] };
  const unread = { ...base, ...nobody, isRemoved: false, alarms: [], damage: [] };
  if (isInUse) {
    const members = await storedMembers(fs, files);
    return { ...unread, members, place: await directoryPlace(fs, files) };
  }
  if (!files.hasWalDirectory && (await fs.stat(join(path, 'member'))) === undefined) {
    return { ...unread, isEmpty: true, lacksMemberDirectory: true };
  }
  if (!isKeptDirectoryName(basename(resolve(path)))) return unread;
  const note = `${path} is the copy of its old files that a member kept when it recovered its log. Do not start a server on it, and delete it once the member is serving. \`etcdkit verify\` shows its damage`;
  return { ...unread, freeBytes: undefined, isKeptCopy: true, notes: [note] };
}

/**
 * Reads the list of members from the database of a running member. The doctor can then find the
 * other members even if this member's client port does not answer.
 */
async function storedMembers(fs: Fs, files: MemberFiles): Promise<readonly MemberFacts[]> {
  const name = files.program === 'etcd' ? FOREIGN_DATABASE : OWN_DATABASE;
  if (!files.snapNames?.includes(name)) return [];
  try {
    const { cluster } = await glanceAtDatabase(fs, join(files.snapDirectory, name));
    return cluster?.members.map(memberFacts) ?? [];
  } catch (error) {
    // The database changed during the read. So the member is applying writes, which means that it
    // has a leader, and can be asked for the list at its client port.
    if (error instanceof DatabaseChangedError) return [];
    throw error;
  }
}

async function clusterVersionIn(fs: Fs, { database }: OpenMember): Promise<string | undefined> {
  if (database === undefined || database.fault !== undefined) return undefined;
  const read = () => readDatabase(fs, database.path, (opened) => rowsOf(opened, 'cluster'));
  const rows = resultOf(await attempt(read));
  return rows?.find(([key]) => key.toString('latin1') === 'clusterVersion')?.[1].toString('latin1');
}

/**
 * Whether a directory has only what a first start leaves when it fails to join. etcd creates an
 * empty database, then asks the other members for the cluster, and only then creates the log. Such
 * a directory must not be reported as one that has lost its log.
 */
async function isLeftByFailedStart(fs: Fs, { files, database }: OpenMember): Promise<boolean> {
  const logs = files.hasWalDirectory ? await fs.readDirectory(files.walDirectory) : [];
  const hasSnapshot = files.snapNames?.some((name) => name.includes('.snap'));
  if (hasSnapshot || logs.some((name) => name.includes('.wal'))) return false;
  // etcdkit asks the other members before it creates a database, so its failed start leaves only
  // empty directories.
  if (files.snapNames?.length === 0) return true;
  const { position, cluster, verdict } = database ?? {};
  const hasKeys = verdict?.isSound !== true || verdict.checked.revision > 1;
  return position?.appliedIndex === 0 && cluster?.members.length === 0 && !hasKeys;
}

/** Adds to `base` what the log and the database of a stopped member show. */
async function factsOfStopped(
  fs: Fs,
  examination: OpenMember,
  base: DirectoryFacts,
): Promise<DirectoryFacts> {
  const { program, snapDirectory, hasWalDirectory } = examination.files;
  const place = await directoryPlace(fs, examination.files);
  if (await isLeftByFailedStart(fs, examination)) return { ...base, place, isEmpty: true };
  const { log, database, findings, self, members } = examination;
  const withEffect = (wanted: Finding['effect']) =>
    findings.filter(({ effect }) => effect === wanted);
  const fatal = withEffect('fatal');
  const grades = await gradeStoredKeys(fs, examination);
  const repairs = (await recentRepairs(fs, snapDirectory, Date.now())).length;
  const isFailing = fatal.length > 0 && repairs >= MAX_REPAIRS;
  const failing = `it was repaired ${repairs} times within a day: the disk or the memory is probably failing`;
  const outline = log instanceof Error ? undefined : log.outline;
  // A member does not repair itself if its directory has files of another member or cluster.
  const hasForeignFiles =
    examination.isDatabaseForeign || outline?.damage.some(({ kind }) => kind === 'foreign');
  // Nor if its only fault is a readable database that does not match the WAL.
  const isMismatched =
    database?.verdict?.isSound === true &&
    (database.agreement?.fault ?? database.recordedMismatch) !== undefined &&
    fatal.length === 1;
  const clusterVersion = await clusterVersionIn(fs, examination);
  const { memberId = 0n, clusterId = 0n } = outline?.identity ?? {};
  return {
    ...base,
    memberId: memberId === 0n ? '' : formatId(memberId),
    clusterId: clusterId === 0n ? '' : formatId(clusterId),
    self: self && memberFacts(self),
    members: members.map(memberFacts),
    isRemoved: isRemoved(examination),
    alarms: database?.cluster?.alarms ?? [],
    damage: [...fatal.map(({ text }) => text), ...(isFailing ? [failing] : [])],
    undecidedDatabases: fatal.find(({ kind }) => kind === 'database-undecided')?.text,
    oldDamage: withEffect('passed').map(({ text }) => text),
    notes: [...withEffect('none').map(noteOf), ...fileNotes(examination, base.path, place)],
    place,
    isBlank: isBlank(examination),
    // A restore writes its entries in term 1, and the first election begins term 2.
    isFreshlyRestored: outline?.lastTerm === 1 && !isBlank(examination),
    revision: database?.verdict?.isSound ? database.verdict.checked.revision : undefined,
    hasV2Keys: examination.hasV2Keys,
    v2: await v2DataOf(fs, examination, clusterVersion),
    clusterVersion,
    uncheckedRevision: uncheckedRevisionOf(database),
    keyCounts: grades && keyCountsOf(grades),
    keyLines: grades && storedKeyLines(grades),
    isRepairable:
      program === 'etcdkit' && !isFailing && fatal.length > 0 && !hasForeignFiles && !isMismatched,
    isMismatched,
    isLogDamaged: !fatal.every(isOfDatabase),
    lacksWalDirectory: !hasWalDirectory && base.walDirectory === undefined,
    lastIndex: lastIndexOf(examination),
    reach: reachOf(examination),
  };
}

/** Returns the remarks about files that do not keep the member from starting. */
function fileNotes({ reader }: OpenMember, path: string, place: DirectoryPlace): string[] {
  const notes = (reader?.files.brokenCopies ?? []).map(
    (copy) =>
      `the WAL was truncated at startup, and the original was kept as ${copy}; \`etcdkit salvage\` shows whether that contains acknowledged writes`,
  );
  if (!place.isOwnerCertain && place.foreignFiles.length > 0) {
    notes.push(
      `root owns the files in ${path}, but not that directory; if the member does not run as root, chown them to its user`,
    );
  }
  return notes;
}

function memberFacts({ id, name, peerUrls, clientUrls, isLearner }: Member): MemberFacts {
  return { id: formatId(id), name, peerUrls, clientUrls, isLearner };
}

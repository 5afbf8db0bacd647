import { basename, join, resolve } from 'node:path';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { FOREIGN_DATABASE, OWN_DATABASE } from '../../../../member/bootstrap/take-over.js';
import { formatId, type Member } from '../../../../member/membership/member.js';
import { MAX_REPAIRS, recentRepairs } from '../../../../member/repair/damaged-file.js';
import { isKeptDirectoryName } from '../../../../member/repair/kept-files.js';
import { DatabaseChangedError, readDatabase, rowsOf } from '../../../files/database/database.js';
import {
  compareMembers,
  mismatchOf,
  pairText,
  reachOf,
} from '../../../replay/examination/compare-members.js';
import { directoryPlace } from '../../../replay/examination/directory-place.js';
import {
  attempt,
  glanceAtDatabase,
  type Progress,
  resultOf,
} from '../../../replay/examination/examine-database.js';
import { type OpenMember, withMembers } from '../../../replay/examination/examine-member.js';
import { type Finding, isOfDatabase, noteOf } from '../../../replay/examination/finding.js';
import { isBlank, isRemoved, lastIndexOf } from '../../../replay/examination/judge-evidence.js';
import { keyCountsOf, storedKeyLines } from '../../../replay/examination/key-grades.js';
import {
  type MemberFiles,
  type MemberPlace,
  memberFiles,
} from '../../../replay/examination/member-files.js';
import { gradeStoredKeys } from '../../../replay/examination/stored-keys.js';
import type { DirectoryFacts, MemberFacts } from '../facts.js';

/** Examines the data directory of a stopped member. Changes nothing. */
export async function examineDirectory(
  fs: Fs,
  place: MemberPlace,
  onProgress?: Progress,
): Promise<DirectoryFacts> {
  return (await examineDirectories(fs, [place], onProgress))[0] as DirectoryFacts;
}

/** Examines several directories, and compares the keys of those that belong to one cluster. */
export async function examineDirectories(
  fs: Fs,
  places: readonly MemberPlace[],
  onProgress?: Progress,
): Promise<DirectoryFacts[]> {
  const found: DirectoryFacts[] = [];
  for (const place of places) found.push(await unreadFacts(fs, place));
  const stopped = places.filter((_, at) => {
    const { isInUse, isKeptCopy, isEmpty } = found[at] as DirectoryFacts;
    return !isInUse && !isKeptCopy && !isEmpty;
  });
  return withMembers(fs, stopped, onProgress, async (members) => {
    const clusterOf = ({ reader }: OpenMember) => reader?.outline.identity.clusterId ?? 0n;
    for (const id of new Set(members.map(clusterOf))) {
      const group = members.filter((member) => clusterOf(member) === id);
      const mismatch = await mismatchOf(group);
      const { differences, disputed } = await compareMembers(fs, mismatch ? [] : group);
      for (const member of group) {
        const path = member.files.dataDirectory;
        const at = places.indexOf(stopped[members.indexOf(member)] as MemberPlace);
        const facts = await readFacts(fs, member, found[at] as DirectoryFacts);
        const own = differences.filter(({ sides }) => sides.some(({ name }) => name === path));
        const note = member === members[0] ? (mismatch ?? (await mismatchOf(members))) : undefined;
        const notes = [...(facts.notes ?? []), ...(note ? [note] : [])];
        found[at] = {
          ...facts,
          notes,
          differences: disputed.includes(path) ? own.map(pairText) : [],
        };
      }
    }
    return found;
  });
}

async function unreadFacts(fs: Fs, place: MemberPlace): Promise<DirectoryFacts> {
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
  const note = `${path} is the copy of its old files that a member kept when it recovered its log. Start no server on it, and delete it once the member serves. \`etcdkit verify\` shows its damage`;
  return { ...unread, freeBytes: undefined, isKeptCopy: true, notes: [note] };
}

/** The database of a running member still names the others when its client port does not answer. */
async function storedMembers(fs: Fs, files: MemberFiles): Promise<readonly MemberFacts[]> {
  const name = files.program === 'etcd' ? FOREIGN_DATABASE : OWN_DATABASE;
  if (!files.snapNames?.includes(name)) return [];
  try {
    const { cluster } = await glanceAtDatabase(fs, join(files.snapDirectory, name));
    return cluster?.members.map(memberFacts) ?? [];
  } catch (error) {
    // A member that writes has a leader, and lists the members itself.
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

/** etcd makes the database before it asks the others for the cluster, and the log after that. */
async function isLeftByFailedStart(fs: Fs, { files, database }: OpenMember): Promise<boolean> {
  const logs = files.hasWalDirectory ? await fs.readDirectory(files.walDirectory) : [];
  const hasSnapshot = files.snapNames?.some((name) => name.includes('.snap'));
  if (hasSnapshot || logs.some((name) => name.includes('.wal'))) return false;
  // etcdkit asks the others first, and so leaves only directories.
  if (files.snapNames?.length === 0) return true;
  const { position, cluster, verdict } = database ?? {};
  const hasKeys = verdict?.isSound !== true || verdict.checked.revision > 1;
  return position?.appliedIndex === 0 && cluster?.members.length === 0 && !hasKeys;
}

async function readFacts(
  fs: Fs,
  examination: OpenMember,
  base: DirectoryFacts,
): Promise<DirectoryFacts> {
  const { program, snapDirectory, hasWalDirectory } = examination.files;
  const place = await directoryPlace(fs, examination.files);
  if (await isLeftByFailedStart(fs, examination)) return { ...base, place, isEmpty: true };
  const copies = examination.reader?.files.brokenCopies ?? [];
  const notes = copies.map(
    (path) =>
      `a start has cut off the log and kept ${path}; \`etcdkit salvage\` tells whether that has acknowledged writes`,
  );
  if (!place.isOwnerCertain && place.foreignFiles.length > 0) {
    notes.push(
      `root owns the files in ${base.path}, but not that directory; if the member does not run as root, give them to its user with chown`,
    );
  }
  const { log, database, findings, self, members } = examination;
  const withEffect = (wanted: Finding['effect']) =>
    findings.filter(({ effect }) => effect === wanted);
  const fatal = withEffect('fatal');
  const grades = await gradeStoredKeys(fs, examination);
  const repairs = (await recentRepairs(fs, snapDirectory, Date.now())).length;
  const isFailing = fatal.length > 0 && repairs >= MAX_REPAIRS;
  const failing = `it was repaired ${repairs} times within a day: the disk or the memory is probably failing`;
  const isMixed =
    examination.isDatabaseForeign ||
    (!(log instanceof Error) && log.outline.damage.some(({ kind }) => kind === 'foreign'));
  const outline = log instanceof Error ? undefined : log.outline;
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
    oldDamage: withEffect('passed').map(({ text }) => text),
    notes: [...withEffect('none').map(noteOf), ...notes],
    place,
    isBlank: isBlank(examination),
    isFreshlyRestored: outline?.lastTerm === 1 && !isBlank(examination),
    revision: database?.verdict?.isSound ? database.verdict.checked.revision : undefined,
    hasV2Keys: examination.hasV2Keys,
    clusterVersion: await clusterVersionIn(fs, examination),
    uncheckedRevision: database?.agreement?.uncheckedRevision ?? 0,
    keyCounts: grades && keyCountsOf(grades),
    keyLines: grades && storedKeyLines(grades),
    isRepairable: program === 'etcdkit' && !isFailing && fatal.length > 0 && !isMixed,
    isLogDamaged: !fatal.every(isOfDatabase),
    lacksWalDirectory: !hasWalDirectory && base.walDirectory === undefined,
    lastIndex: lastIndexOf(examination),
    reach: reachOf(examination),
  };
}

function memberFacts({ id, name, peerUrls, clientUrls, isLearner }: Member): MemberFacts {
  return { id: formatId(id), name, peerUrls, clientUrls, isLearner };
}

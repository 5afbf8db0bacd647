import { basename, resolve } from 'node:path';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { formatId, type Member } from '../../../../member/membership/member.js';
import { MAX_REPAIRS, recentRepairs } from '../../../../member/repair/damaged-file.js';
import { isKeptDirectoryName } from '../../../../member/repair/kept-files.js';
import {
  compareMembers,
  mismatchOf,
  pairText,
  reachOf,
} from '../../../replay/examination/compare-members.js';
import { directoryPlace } from '../../../replay/examination/directory-place.js';
import type { Progress } from '../../../replay/examination/examine-database.js';
import { type OpenMember, withMembers } from '../../../replay/examination/examine-member.js';
import { type Finding, isOfDatabase, noteOf } from '../../../replay/examination/finding.js';
import { isBlank, isRemoved, lastIndexOf } from '../../../replay/examination/judge-evidence.js';
import { type MemberPlace, memberFiles } from '../../../replay/examination/member-files.js';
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
  const stopped = places.filter((_, at) => !found[at]?.isInUse && !found[at]?.isKeptCopy);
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
  const { program, isInUse } = await memberFiles(fs, place);
  const walDirectory = place.walDirectory || undefined;
  const base = { path, walDirectory, program, isInUse, freeBytes: await fs.availableBytes?.(path) };
  const nobody = { memberId: '', clusterId: '', self: undefined, members: [] };
  const unread = { ...base, ...nobody, isRemoved: false, alarms: [], damage: [] };
  if (isInUse || !isKeptDirectoryName(basename(resolve(path)))) return unread;
  const note = `${path} is the copy of its old files that a member kept when it recovered its log. Start no server on it, and delete it once the member serves. \`etcdkit verify\` shows its damage`;
  return { ...unread, freeBytes: undefined, isKeptCopy: true, notes: [note] };
}

async function readFacts(
  fs: Fs,
  examination: OpenMember,
  base: DirectoryFacts,
): Promise<DirectoryFacts> {
  const { program, snapDirectory, hasWalDirectory } = examination.files;
  const place = await directoryPlace(fs, examination.files);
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
    uncheckedRevision: database?.agreement?.uncheckedRevision ?? 0,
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

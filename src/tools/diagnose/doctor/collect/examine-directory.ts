import { basename, resolve } from 'node:path';
import type { Fs } from '../../../../base/platform/files/fs.js';
import { formatId, type Member } from '../../../../member/membership/member.js';
import { MAX_REPAIRS, recentRepairs } from '../../../../member/repair/damaged-file.js';
import { isKeptDirectoryName } from '../../../../member/repair/kept-files.js';
import type { Progress } from '../../../replay/examination/examine-database.js';
import { examineMember } from '../../../replay/examination/examine-member.js';
import { type Finding, isOfDatabase, noteOf } from '../../../replay/examination/finding.js';
import { isRemoved } from '../../../replay/examination/judge-evidence.js';
import { endOf } from '../../../replay/examination/log-coverage.js';
import { type MemberPlace, memberFiles } from '../../../replay/examination/member-files.js';
import type { DirectoryFacts, MemberFacts } from '../facts.js';

/** Examines the data directory of a stopped member. Changes nothing. */
export async function examineDirectory(
  fs: Fs,
  place: MemberPlace,
  onProgress?: Progress,
): Promise<DirectoryFacts> {
  const { dataDirectory: path } = place;
  const { program, isInUse, snapDirectory, hasWalDirectory } = await memberFiles(fs, place);
  const walDirectory = place.walDirectory || undefined;
  const base = { path, walDirectory, program, isInUse, freeBytes: await fs.availableBytes?.(path) };
  const nobody = { memberId: '', clusterId: '', self: undefined, members: [] };
  const unread = { ...base, ...nobody, isRemoved: false, alarms: [], damage: [] };
  if (isInUse) return unread;
  if (isKeptDirectoryName(basename(resolve(path)))) {
    const note = `${path} is the copy of its old files that a member kept when it recovered its log. Start no server on it, and delete it once the member serves. \`etcdkit verify\` shows its damage`;
    return { ...unread, freeBytes: undefined, isKeptCopy: true, notes: [note] };
  }
  const examination = await examineMember(fs, place, onProgress);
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
    notes: withEffect('none').map(noteOf),
    isRepairable: program === 'etcdkit' && !isFailing && fatal.length > 0 && !isMixed,
    isLogDamaged: !fatal.every(isOfDatabase),
    lacksWalDirectory: !hasWalDirectory && walDirectory === undefined,
    lastIndex: Math.max(outline ? endOf(outline) : 0, database?.position?.appliedIndex ?? 0),
  };
}

function memberFacts({ id, name, peerUrls, clientUrls, isLearner }: Member): MemberFacts {
  return { id: formatId(id), name, peerUrls, clientUrls, isLearner };
}

import { dirname, join } from 'node:path';
import { keyBytes, keyText } from '../../../base/bytes.js';
import type { Fs } from '../../../base/platform/files/fs.js';
import { ToolError } from '../../../base/tool-error.js';
import {
  FOREIGN_DATABASE,
  IMPORTED_DATABASE,
  OWN_DATABASE,
} from '../../../member/bootstrap/take-over.js';
import { DAMAGED_DATABASE } from '../../../member/repair/damaged-file.js';
import { keyOf } from '../../../protocol/proto/hot/key-value.js';
import { mainRevisionOf } from '../../../storage/mvcc/revision-key.js';
import { hasTrailingHash } from '../../../storage/snap/snapshot-checksum.js';
import { databasePath } from '../../files/database/database.js';
import { lastSoundIndex, restoreOf, termAt } from '../../logs/log-coverage.js';
import type { EntryLog } from '../../logs/merged-log.js';
import {
  comparePairs,
  type DatabasePair,
  disputesOf,
  indexOf,
  type NamedDatabase,
  pairText,
  revisionOf,
} from '../../replay/examination/compare-members.js';
import type { OutcomeComparison } from '../../replay/examination/compare-with-outcomes.js';
import {
  type ExaminedDatabase,
  examineDatabase,
  glanceAtDatabase,
  isOfOtherCluster,
  type Progress,
  withAgreement,
} from '../../replay/examination/examine-database.js';
import { atLeastAt, type OpenMember } from '../../replay/examination/examine-member.js';
import { receivedIndexOf } from '../../replay/examination/member-files.js';
import { conflictingRows } from '../../replay/examination/sound-pages.js';
import { placeInLog } from './backup-place.js';
import { commitViews } from './file-views.js';

const DATABASE_NAMES = [OWN_DATABASE, FOREIGN_DATABASE, IMPORTED_DATABASE, DAMAGED_DATABASE];

/** A sound database from which the log can go on. */
export interface SoundBase extends NamedDatabase {
  /** What confirms all of its rows, other than the log. */
  readonly proof?: string | undefined;
  /** Why a backup may not be an earlier state of this member. */
  readonly doubt?: string | undefined;
  /** Set if only its keys tell its last entry, so that its users and leases may be of another. */
  readonly placedBy?: OutcomeComparison;
  /** Differences from other members, which may be the right ones. It is the first side of each. */
  readonly disputes?: readonly DatabasePair[];
}

export interface Bases {
  readonly sound: SoundBase | undefined;
  /** The damaged databases, the one with the most entries first. */
  readonly damaged: readonly ExaminedDatabase[];
  /** Says which files cannot be used, and why. */
  readonly unused: string[];
}

/** An older snapshot or database of the same cluster. */
export interface GivenBackup {
  readonly path: string;
  /** What the user calls it. */
  readonly name: string;
  /** The same with the changes that are stored after it. They do not advance its last entry. */
  readonly extended?: { readonly path: string; readonly revision: number } | undefined;
}

export interface BaseSearch {
  readonly fs: Fs;
  readonly members: readonly OpenMember[];
  readonly log: EntryLog | undefined;
  readonly backup: GivenBackup | undefined;
  readonly onProgress: Progress;
}

/**
 * Examines all databases of the members: their own, those that leaders have sent, the one that
 * etcdkit has imported, the last commits in a damaged file, and a backup.
 * @throws ToolError if the backup is damaged or is of another cluster
 */
export async function findBases(search: BaseSearch): Promise<Bases> {
  const { fs, members, log, onProgress } = search;
  const best: SoundBase[] = [];
  const damaged: ExaminedDatabase[] = [];
  const unused: string[] = [];
  const examine = async (view: Fs, path: string, index: number) =>
    withAgreement(view, atLeastAt(await examineDatabase(view, path, onProgress), index), log);
  const isWhole =
    log?.outline.beginsEmpty && lastSoundIndex(log.outline, 0) === log.outline.lastIndex;
  for (const { files, database, loggedIds, reader } of members) {
    const sound: SoundBase[] = [];
    // The logs of the others may prove what the member's own could not.
    const needsMore = members.length > 1 && database?.agreement?.uncheckedRevision;
    const own = needsMore ? await withAgreement(fs, database, log) : database;
    for (const name of files.snapNames ?? []) {
      const [path, received] = [join(files.snapDirectory, name), receivedIndexOf(name)];
      if (received === 0 && !DATABASE_NAMES.includes(name)) continue;
      if ((await fs.stat(path))?.size === 0) continue;
      const examined = path === own?.path ? own : await examine(fs, path, received);
      if (reader !== undefined && isOfOtherCluster(examined, reader, loggedIds)) {
        unused.push(`${path} belongs to another cluster than the log`);
      } else if (examined.fault === undefined) sound.push({ fs, examined, name: path });
      else {
        unused.push(`${path} ${examined.fault}`);
        if (examined.verdict === undefined) continue;
        // Only a view can open a file that was cut off, or has lost its first pages.
        const views = await commitViews(fs, path);
        const { position } = examined.position
          ? examined
          : await glanceAtDatabase(views[0].fs, path);
        damaged.push({ ...examined, position: position?.appliedIndex ? position : undefined });
        if (isWhole && (examined.position?.appliedIndex ?? Number.NaN) <= log.outline.lastIndex)
          continue;
        for (const view of views.slice(examined.position ? 1 : 0)) {
          const commit = await examine(view.fs, path, 0);
          if (commit.agreement?.hasSlipped && view === views[0]) damaged.splice(-1, 1, commit);
          if (commit.fault !== undefined) continue;
          sound.push({ fs: view.fs, examined: commit, name: `a sound commit in ${path}` });
          break;
        }
      }
    }
    // A database without entries is what a failed start leaves in place of a lost one.
    best.push(
      ...sound
        .filter((each) => indexOf(each) > 0)
        .sort(byEntries)
        .slice(0, 1),
    );
  }
  const newest = await chooseAmong(best.sort(byEntries), log, unused);
  const chosen = newest && (await withVotesOf(fs, damaged, newest));
  const backup = search.backup && (await chooseBackup(search, search.backup));
  const rank = (examined: ExaminedDatabase) =>
    examined.agreement?.hasSlipped ? -1 : indexOf({ examined });
  const own = chosen ? indexOf(chosen) : 0;
  const needed = backup?.placedBy && chosen && log ? lastSoundIndex(log.outline, own) : own;
  const sound = backup && indexOf(backup) > needed ? backup : chosen;
  return { sound, damaged: damaged.sort((a, b) => rank(b) - rank(a)), unused };
}

function byEntries(a: SoundBase, b: SoundBase): number {
  return indexOf(b) - indexOf(a) || revisionOf(b.examined) - revisionOf(a.examined);
}

/** Returns the newest database that no other member disputes, or else the newest. */
async function chooseAmong(
  bases: readonly SoundBase[],
  log: EntryLog | undefined,
  unused: string[],
): Promise<SoundBase | undefined> {
  const pairs = await comparePairs(bases, log);
  unused.push(...pairs.filter(({ revision, part }) => revision ?? part).map(pairText));
  const judged = bases.map((base) => {
    const unchecked = base.examined.agreement?.uncheckedRevision ?? 0;
    const pair = pairs.find(
      ({ sides, confirmed, part }) => sides.includes(base) && confirmed >= unchecked && !part,
    );
    const witness = unchecked > 0 ? pair?.sides.find((each) => each !== base) : undefined;
    const proof = witness && `${witness.name} has the same keys`;
    return { ...base, proof, disputes: disputesOf(base, pairs), isProved: !!proof || !unchecked };
  });
  const undisputed = judged.filter(({ disputes }) => disputes.length === 0);
  return undisputed.sort((a, b) => byEntries(a, b) || +b.isProved - +a.isProved)[0] ?? judged[0];
}

/** Two damaged members outvote a row that nothing confirms. One alone may be wrong itself. */
async function withVotesOf(
  fs: Fs,
  damaged: readonly ExaminedDatabase[],
  base: SoundBase,
): Promise<SoundBase> {
  const { path, agreement } = base.examined;
  const others = damaged.filter((each) => dirname(each.path) !== dirname(path));
  const limit = base.proof === undefined ? (agreement?.uncheckedRevision ?? 0) : 0;
  if (limit === 0 || others.length < 2) return base;
  const votes = [];
  for (const examined of others) {
    const [view] = await commitViews(fs, examined.path);
    const rows = await conflictingRows(view, { fs: base.fs, path }, limit);
    votes.push({ fs, examined, name: examined.path, rows });
  }
  const disputes = votes.flatMap((voter, _, all): DatabasePair[] => {
    // The files of one member may be copies of each other.
    const peers = all.filter(({ name }) => dirname(name) !== dirname(voter.name));
    const rows = [...voter.rows].filter(([key, row]) =>
      peers.some((other) => other.rows.get(key)?.equals(row)),
    );
    if (rows[0] === undefined) return [];
    const revision = mainRevisionOf(keyBytes(rows[0][0]));
    const keys = [...new Set(rows.map(([, row]) => keyText(keyOf(row))))].sort();
    return [{ sides: [base, voter], revision, keys, rows: new Map(rows), confirmed: 0 }];
  });
  return { ...base, disputes: [...disputes, ...(base.disputes ?? [])] };
}

/** Stored changes are used only if the log does not go on from their full backup. */
async function chooseBackup(search: BaseSearch, backup: GivenBackup): Promise<SoundBase> {
  const full = await backupBase(search, backup);
  const [{ extended, name }, { log }, index] = [backup, search, indexOf(full)];
  const isJoined = log && [index - 1, index].some((at) => lastSoundIndex(log.outline, at) > at);
  if (extended === undefined || (isJoined && full.doubt === undefined)) return full;
  const base = await backupBase(search, { path: extended.path, name });
  const { fs, examined } = base;
  const place = log && (await placeInLog({ fs, path: examined.path }, log));
  if (place === undefined) return base;
  return { ...base, examined: atLeastAt(examined, place.index), placedBy: place.comparison };
}

async function backupBase(
  { fs, members, log, onProgress }: BaseSearch,
  { path, name }: GivenBackup,
): Promise<SoundBase> {
  const refuse = (phrase: string) => new ToolError('invalid-input', `the backup ${name} ${phrase}`);
  const alone = await examineDatabase(fs, await databasePath(fs, path), onProgress);
  if (alone.fault !== undefined) throw refuse(alone.fault);
  const examined = await withAgreement(fs, alone, log);
  const hasHash = hasTrailingHash((await fs.stat(alone.path))?.size ?? 0);
  const base = {
    fs,
    examined,
    name: `the backup ${name}`,
    proof: hasHash ? 'its hash is right' : undefined,
  };
  const { agreement, position, fault } = examined;
  if (log === undefined || position === undefined) return base;
  const isFound =
    !fault && agreement !== undefined && agreement.uncheckedRevision < revisionOf(examined);
  const appliedIndex = restoreOf(log.outline);
  if (appliedIndex !== undefined && !isFound) {
    // A restore numbers the entries anew, so the backup's index says nothing.
    const doubt = `the member was restored from a snapshot, and nothing proves that it was ${name}`;
    return {
      ...base,
      examined: { ...examined, position: { ...position, appliedIndex, term: 1 } },
      doubt,
    };
  }
  const isOfOtherLog =
    position.term > (termAt(log.outline, position.appliedIndex) ?? position.term);
  if (
    isOfOtherLog ||
    isOfOtherCluster(
      examined,
      log,
      members.flatMap(({ loggedIds }) => loggedIds),
    )
  ) {
    throw refuse('belongs to another cluster');
  }
  if (fault !== undefined) throw refuse(`does not match the log: it ${fault}`);
  if (agreement?.isUnrelated !== true) return base;
  return { ...base, doubt: `none of the keys in ${name} was written by an entry of this log` };
}

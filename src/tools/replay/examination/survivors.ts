import type { Fs } from '../../../base/platform/files/fs.js';
import type { Shortfall } from '../../../base/shortfall.js';
import { ToolError } from '../../../base/tool-error.js';
import { formatId, isSoleVoter } from '../../../member/membership/member.js';
import { loggedRequestOf } from '../../../member/replay/outcomes/logged-request.js';
import { endOf } from '../../../storage/offline/log-coverage.js';
import { compareMembers, pairText, requireOneHistory, revisionOf } from './compare-members.js';
import { changesState } from './database-lag.js';
import { directoryPlace } from './directory-place.js';
import type { Progress } from './examine-database.js';
import { type OpenMember, withMembers } from './examine-member.js';
import { isRemoved, lastIndexOf } from './judge-evidence.js';
import { clusterOf, doubtsOfEnd } from './log-end.js';
import { faultOfPlace, type MemberPlace } from './member-files.js';

/*
 * The work behind `etcdkit pick-survivor`. After a cluster has lost its majority, one member must
 * go on as a new cluster. This examines the stopped members, finds the one that has the most data,
 * and says whether `--force-new-cluster` would keep all that they have.
 */

/** A stopped member, and how much data it would keep as the only member of a new cluster. */
export interface Survivor {
  readonly path: string;
  /** The program that last used the directory, and whether it still does. */
  readonly program: 'etcd' | 'etcdkit';
  readonly running: boolean;
  /** The revision of the last change in its database; 0 if unknown. */
  readonly revision: number;
  /** Ids in hexadecimal; empty if the log cannot be read. */
  readonly memberId: string;
  readonly clusterId: string;
  /** Empty if the member never learned its name. */
  readonly name: string;
  /**
   * Index of the last entry that is known to be committed. `--force-new-cluster` drops all later
   * entries.
   */
  readonly committedIndex: number;
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Whether etcd can also start from this directory. */
  readonly isEtcd: boolean;
  /** Why a server cannot start from this directory; undefined if no problem was found. */
  readonly problem: string | undefined;
}

export interface Survivors {
  readonly members: readonly Survivor[];
  /** The member that keeps the most; undefined if none can start. */
  readonly best: Survivor | undefined;
  /**
   * Whether some member has changes that `best` does not know to be committed. Clients may have been
   * told of them all the same, and `--force-new-cluster` drops them.
   */
  readonly hasLaterChanges: boolean;
  /** The user and group that own the files of `best`; undefined if that is the current user. */
  readonly owner: string | undefined;
  /** How the databases of each two members differ. The keys are in base64. */
  readonly differences: readonly {
    paths: string[];
    revision: number | undefined;
    keys: string[];
    text: string;
  }[];
  /** The paths from which anything can be salvaged, in the given order. */
  readonly salvageable: readonly string[];
  /** Why clients may have been told of writes that none of these members has. */
  readonly shortfalls: readonly Shortfall[];
}

/**
 * Examines stopped members, and compares their keys. Changes nothing.
 * @throws ToolError, DatabaseChangedError, ErrnoException
 */
export async function examineSurvivors(
  fs: Fs,
  places: readonly MemberPlace[],
  onProgress?: Progress,
): Promise<Survivors> {
  // The member behind a mistyped path may be the one with the latest writes.
  for (const place of places) {
    const fault = await faultOfPlace(fs, place);
    const hint = 'correct the path, or leave it out if those files are lost';
    if (fault !== undefined) throw new ToolError('failed', fault, { hint });
  }
  return withMembers(fs, places, onProgress, async (examined) => {
    await requireOneHistory(examined, 'fetch the directory of another member, or leave one out');
    const { differences: pairs, disputed } = await compareMembers(fs, examined);
    const differences = pairs.map((pair) => {
      const paths = pair.sides.map(({ name }) => name);
      return { paths, revision: pair.revision, keys: pair.keys.map(btoa), text: pairText(pair) };
    });
    const members = examined.map(survivorOf);
    const dispute = ({ path }: Survivor) => Number(disputed.includes(path));
    // A member whose database others contradict comes last. Otherwise the most committed entries
    // win, and ties go to the most up-to-date log, as in a Raft election.
    const [best] = members
      .filter(({ problem }) => problem === undefined)
      .sort(
        (a, b) =>
          dispute(a) - dispute(b) ||
          b.committedIndex - a.committedIndex ||
          b.lastTerm - a.lastTerm ||
          b.lastIndex - a.lastIndex ||
          b.revision - a.revision,
      );
    const own = best && examined[members.indexOf(best)];
    const salvageable = examined
      .filter((each) => lastIndexOf(each) > 0 && !each.files.isInUse)
      .map(({ files }) => files.dataDirectory);
    const owner = own && (await directoryPlace(fs, own.files)).owner;
    const hasLaterChanges = best !== undefined && (await goBeyond(examined, best.committedIndex));
    const running = members
      .filter((each) => each.running)
      .map(({ path }): Shortfall => {
        const text = `A server is using ${path}: stop it, and compare again.`;
        return { kind: 'unconfirmed', text };
      });
    const shortfalls = running.length > 0 || best === undefined ? running : lostWrites(examined);
    return { members, best, hasLaterChanges, owner, differences, salvageable, shortfalls };
  });
}

/** Says what `salvage` says of these members. */
function lostWrites(members: readonly OpenMember[]): Shortfall[] {
  const { ofLogs, areTooFew } = doubtsOfEnd(members, clusterOf(members));
  const last = Math.max(...members.map(lastIndexOf));
  const found = ofLogs.map((reason): Shortfall => {
    return { kind: 'lost-data', text: `writes after entry ${last} may be lost: ${reason}` };
  });
  if (!areTooFew) return found;
  const text = `other members of the cluster may have acknowledged writes after entry ${last}`;
  const hint =
    "add another member's directory, even a damaged one; if none is left, go on with the printed command";
  return [...found, { kind: 'lost-data', text, hint }];
}

/** Whether any member has a change after an entry. The empty entries of an election are none. */
async function goBeyond(members: readonly OpenMember[], index: number): Promise<boolean> {
  for (const member of members) {
    const { reader } = member;
    const last = Math.max(lastIndexOf(member), member.database?.position?.appliedIndex ?? 0);
    let harmless = 0;
    if (last <= index) continue;
    await reader?.entries(
      (entry) => {
        if (!changesState(loggedRequestOf(entry))) harmless += 1;
      },
      { from: index + 1 },
    );
    // An entry that cannot be read may be a change.
    if (harmless < last - index) return true;
  }
  return false;
}

function survivorOf(examination: OpenMember): Survivor {
  const { log, database, findings, self, members, files } = examination;
  const outline = log instanceof Error ? undefined : log.outline;
  const { memberId = 0n, clusterId = 0n } = outline?.identity ?? {};
  const commit = outline?.hardState.commit ?? 0;
  const applied = database?.position?.appliedIndex ?? 0;
  const lastIndex = outline === undefined ? 0 : endOf(outline);
  // etcd cuts even a sole voter's log at the stored commit index.
  const keepsTail = files.program === 'etcdkit' && isSoleVoter(members, memberId);
  const faults = findings
    .filter(({ effect }) => effect === 'fatal')
    .map(({ text }) =>
      text.replace(`the database ${database?.path}`, 'its database').replace(/^the log/, 'its log'),
    );
  if (isRemoved(examination)) faults.push('it was removed from its cluster');
  return {
    path: files.dataDirectory,
    program: files.program,
    running: files.isInUse,
    revision: database === undefined ? 0 : revisionOf(database),
    memberId: outline === undefined ? '' : formatId(memberId),
    // A log without metadata does not identify its member or cluster.
    clusterId: clusterId === 0n ? '' : formatId(clusterId),
    name: self?.name ?? '',
    committedIndex: Math.max(commit, applied, keepsTail ? lastIndex : 0),
    lastIndex,
    lastTerm: outline?.lastTerm ?? 0,
    // With `--force-new-cluster`, etcd drops all entries after the commit index in the log, even if
    // its database has applied them. And etcd panics if the only member would be a learner. So in
    // these two cases the directory is not offered for etcd.
    isEtcd:
      files.program === 'etcd' && commit >= applied && outline !== undefined && !self?.isLearner,
    problem: faults.length === 0 ? undefined : faults.slice(0, 2).join('; '),
  };
}

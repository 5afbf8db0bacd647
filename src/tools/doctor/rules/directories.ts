/**
 * The doctor's rules for what is in the data directories of stopped members: a member that was
 * removed, files that are damaged, emptied or different from the others', wrong owners, and a full
 * disk or database. `recovery.ts` chooses the remedy for damage.
 */

import { humanizeBytes } from '../../../base/go-format.js';
import { besideOf, commandAt, commandLine, fileCommand, salvageCommand } from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { answering, isDown, isReplaced, nameOf } from '../member-state.js';
import { procedure } from '../procedure.js';
import { rejoinProcedure } from '../rejoin-steps.js';
import { subjectsOf } from '../subjects.js';
import { type DraftVerdict, OBSERVED, type Rule } from '../verdict.js';
import { oldDamage, recovery, salvageable } from './recovery.js';
import { isExplainedBySplit } from './split-directories.js';

/** Size of a log segment file. etcd preallocates each segment. */
const SEGMENT_BYTES = 64_000_000;

/** Reports members that were removed from their cluster and therefore cannot start again. */
export const removedMembers: Rule = (facts) =>
  facts.directories
    .filter((directory) => isRemoved(facts, directory))
    .map((directory) => {
      const { path, memberId, self } = directory;
      const member = self ?? unknownMember(memberId);
      return {
        id: 'member-removed',
        premises: [OBSERVED],
        ...ownerIn(facts, directory),
        title: `${nameOf(member)} was removed from its cluster, so it cannot start from its old data directory, ${path}`,
        evidence: [
          directory.isRemoved
            ? `its database lists the member ${memberId} as removed`
            : `the cluster has no member ${memberId}`,
        ],
        next: [rejoinProcedure(facts, member, self === undefined ? undefined : directory)],
      };
    });

/**
 * Whether the member that owns a directory was removed from its cluster, and has not joined again.
 * A member that was stopped at the time does not know it, so the cluster's list is checked too.
 */
export function isRemoved(facts: Facts, directory: DirectoryFacts): boolean {
  if (isReplaced(facts, directory)) return false;
  const { isRemoved, memberId, clusterId } = directory;
  const isOfCluster =
    clusterId === facts.clusterId ||
    answering(facts).some(({ status }) => status?.clusterId === clusterId);
  const isListed = facts.members.some(({ id }) => id === memberId);
  return isRemoved || (memberId !== '' && facts.members.length > 0 && isOfCluster && !isListed);
}

function unknownMember(id: string): MemberFacts {
  return { id, name: 'NAME', peerUrls: ['PEER_URL'], clientUrls: [], isLearner: false };
}

/**
 * Reports the faults of each data directory: in its data, in the owners of its files, and on its
 * disk.
 */
export const damagedDirectories: Rule = (facts) =>
  facts.directories
    .filter((directory) => !isReplaced(facts, directory))
    .flatMap((directory) =>
      [...faultOfData(facts, directory), ...wrongOwner(directory), ...fullDisk(directory)].map(
        (verdict) => ({ ...verdict, ...ownerIn(facts, directory) }),
      ),
    );

function twoDatabases(path: string, reason: string): DraftVerdict {
  const files = ['db', 'db.lmdb'].map((name) => `${path}/member/snap/${name}`);
  return {
    id: 'two-databases',
    title: `${path} has two databases, and etcdkit does not start with it`,
    evidence: [reason],
    next: [
      {
        text: 'If you have a complete copy of the data directory, move the current directory aside and put the copy in its place, instead of the next steps',
        optional: true,
      },
      { text: 'Compare the keys of the two', command: fileCommand(['snapshot', 'diff', ...files]) },
      { text: 'Move the file that you do not want out of the directory, and run the doctor again' },
    ],
  };
}

/** Reports the gravest fault of the data in a directory, if it has any. */
function faultOfData(facts: Facts, directory: DirectoryFacts): readonly DraftVerdict[] {
  const { path, damage, differences = [] } = directory;
  if (directory.undecidedDatabases) return [twoDatabases(path, directory.undecidedDatabases)];
  if (damage.length > 0) {
    const verdict = recovery(facts, directory, isRemoved(facts, directory));
    return [
      {
        id: 'data-damaged',
        premises: [OBSERVED],
        ...verdict,
        evidence: [...verdict.evidence, ...differences],
      },
    ];
  }
  const emptied = emptiedMember(facts, directory);
  if (emptied !== undefined) {
    const members = membersOfCluster(facts, directory);
    return [
      {
        id: 'data-emptied',
        premises: [OBSERVED],
        title: `${nameOf(emptied)} has lost its data, so it must be replaced`,
        evidence: [
          `it has run in its cluster, but the log in ${path} has no entry from a leader`,
          'it has forgotten its votes, and etcd stops with "tocommit is out of range"',
        ],
        next: [rejoinProcedure({ ...facts, members }, emptied, directory)],
      },
    ];
  }
  const unexplained = differences.filter((each) => !isExplainedBySplit(facts, each));
  if (unexplained.length > 0) return [divergence(facts, directory, unexplained)];
  return oldDamage(facts, directory);
}

/** Reports files that the member cannot open, as after it was started once as root. */
function wrongOwner({ path, place }: DirectoryFacts): readonly DraftVerdict[] {
  if (!place?.isOwnerCertain || place.foreignFiles.length === 0) return [];
  const { user, foreignFiles } = place;
  const text = 'Unless the member runs as root, chown them to that user and start it again';
  return [
    {
      id: 'wrong-owner',
      title: `The owner of ${path} cannot open some of its files`,
      evidence: foreignFiles.map((file) => `${file} is not owned by ${user}`),
      next: [{ text, command: commandLine(['chown', '-h', user, ...foreignFiles]) }],
    },
  ];
}

/** Reports a disk that has no room for another segment of the log. */
function fullDisk({ path, freeBytes }: DirectoryFacts): readonly DraftVerdict[] {
  if (freeBytes === undefined || freeBytes >= SEGMENT_BYTES) return [];
  const command = commandLine(['du', '-xh', '--max-depth=2', path]);
  return [
    {
      id: 'disk-full',
      title: `The disk of ${path} is full or almost full`,
      evidence: [
        `${humanizeBytes(freeBytes)} are free; a member needs ${humanizeBytes(SEGMENT_BYTES)} for each WAL file`,
      ],
      next: [{ text: 'See what takes up the space', command }],
    },
  ];
}

/**
 * Returns the field `members` for a verdict about a directory: the name of the member that owns it.
 */
function ownerIn(facts: Facts, directory: DirectoryFacts): Pick<DraftVerdict, 'members'> {
  const owner = subjectsOf(facts).find((each) => each.directory === directory);
  return owner === undefined ? {} : { members: [owner.name] };
}

/**
 * Returns the cluster's list of members. If no running member has told it, returns the list in the
 * examined directory of the same cluster that has the most data.
 */
function membersOfCluster(facts: Facts, directory: DirectoryFacts): readonly MemberFacts[] {
  if (facts.members.length > 0) return facts.members;
  return salvageable(facts, directory).find(({ isBlank }) => !isBlank)?.members ?? [];
}

/**
 * Returns the member of a directory if that member has lost its data and started anew. The cluster
 * has a member's client URLs only after a leader has committed them. So if it has them, and the
 * member's log has no entry from any leader, the log is not the one that the member had.
 */
export function emptiedMember(facts: Facts, directory: DirectoryFacts): MemberFacts | undefined {
  const members = membersOfCluster(facts, directory);
  const own = members.find(
    ({ id, clientUrls }) => id === directory.memberId && clientUrls.length > 0,
  );
  if (directory.clusterId !== (facts.clusterId ?? directory.clusterId)) return undefined;
  return directory.isBlank && members.length > 1 && own && isDown(facts, own) ? own : undefined;
}

/**
 * Returns the verdict for a directory whose keys differ from those of other members. If a majority
 * of the members have directories that are neither damaged nor suspected of wrong keys, the advice
 * is to replace this member. Otherwise `salvage` must decide key by key.
 */
function divergence(
  facts: Facts,
  directory: DirectoryFacts,
  evidence: readonly string[],
): DraftVerdict {
  const { path, self } = directory;
  const all = salvageable(facts, directory);
  const undisputed = all.filter(
    ({ damage, differences = [] }) => damage.length + differences.length === 0,
  );
  const text =
    'Stop all members, and build a single-member cluster from them. This lists the keys in doubt';
  const next =
    self !== undefined && 2 * undisputed.length > directory.members.length
      ? [rejoinProcedure(facts, self, directory)]
      : [
          procedure(
            ['restore'],
            [{ text, command: salvageCommand(all, besideOf(all[0]?.path ?? path, 'new')) }],
          ),
        ];
  return {
    id: 'data-differs',
    premises: [OBSERVED],
    title: `The data in ${path} differs from that of other members`,
    evidence,
    next,
  };
}

/** Reports a stopped member whose directory records that the database was full. */
export const fullDirectories: Rule = (facts) =>
  facts.directories
    .filter(({ alarms }) => answering(facts).length === 0 && alarms.includes('NOSPACE'))
    .map(({ path, self }) => ({
      id: 'quota-full',
      title: `The database in ${path} had reached its quota`,
      evidence: ['the NOSPACE alarm is active, so the cluster refuses writes'],
      next: [
        {
          text: 'Start the member, and run the doctor against the cluster',
          command: commandAt(facts, ['doctor'], self?.clientUrls.slice(0, 1) ?? []),
        },
        {
          text: 'See what takes up the space',
          command: fileCommand(['data', 'du', path]),
        },
      ],
    }));

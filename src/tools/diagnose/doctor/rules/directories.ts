import { humanizeBytes } from '../../../../base/go-format.js';
import {
  answering,
  besideOf,
  commandLine,
  nameOf,
  rejoinSteps,
  salvageCommand,
} from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { isDown, isReplaced } from '../member-state.js';
import { subjectsOf } from '../subjects.js';
import type { Rule, Verdict } from '../verdict.js';
import { oldDamage, recovery, salvageable } from './recovery.js';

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
        ...ownerIn(facts, directory),
        title: `${nameOf(member)} was removed from its cluster, so it cannot start with ${path}`,
        evidence: [
          directory.isRemoved
            ? `its database lists the member ${memberId} as removed`
            : `the cluster has no member ${memberId}`,
        ],
        next: rejoinSteps(facts, member, self === undefined ? undefined : directory),
      };
    });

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

/** Reports damaged files that prevent a member from starting. */
export const damagedDirectories: Rule = (facts) =>
  facts.directories.flatMap((directory) => {
    const {
      path,
      damage,
      place,
      differences = [],
      freeBytes = Number.POSITIVE_INFINITY,
    } = directory;
    const found: Verdict[] = [];
    if (isReplaced(facts, directory)) return found;
    const emptied = emptiedMember(facts, directory);
    if (damage.length > 0) {
      const verdict = recovery(facts, directory, isRemoved(facts, directory));
      found.push({
        id: 'data-damaged',
        ...verdict,
        evidence: [...verdict.evidence, ...differences],
      });
    } else if (emptied !== undefined) {
      const members = knownMembers(facts, directory);
      found.push({
        id: 'data-emptied',
        title: `${nameOf(emptied)} has lost its data, so it must be replaced`,
        evidence: [
          `it has run in its cluster, but the log in ${path} has no entry from a leader`,
          'it has forgotten its votes, and etcd stops with "tocommit is out of range"',
        ],
        next: rejoinSteps({ ...facts, members }, emptied, directory),
      });
    } else if (differences.length > 0) found.push(divergence(facts, directory, differences));
    else found.push(...oldDamage(directory));
    if (place?.isOwnerCertain && place.foreignFiles.length > 0) {
      const { user, foreignFiles } = place;
      const command = commandLine(['chown', '-h', user, ...foreignFiles]);
      found.push({
        id: 'wrong-owner',
        title: `The owner of ${path} cannot open some of its files`,
        evidence: foreignFiles.map((file) => `${file} belongs to another user than ${user}`),
        next: [
          {
            text: 'Unless the member runs as root, give them to that user and start it again',
            command,
          },
        ],
      });
    }
    if (freeBytes < SEGMENT_BYTES) {
      found.push({
        id: 'disk-full',
        title: `The disk of ${path} is full or almost full`,
        evidence: [
          `${humanizeBytes(freeBytes)} are free; a member needs ${humanizeBytes(SEGMENT_BYTES)} for each file of its log`,
        ],
        next: [
          {
            text: 'See what takes the space',
            command: commandLine(['du', '-xh', '--max-depth=2', path]),
          },
        ],
      });
    }
    return found.map((verdict) => ({ ...verdict, ...ownerIn(facts, directory) }));
  });

/** Names the member whose directory it is, for a verdict. */
function ownerIn(facts: Facts, directory: DirectoryFacts): Pick<Verdict, 'members'> {
  const owner = subjectsOf(facts).find((each) => each.directory === directory);
  return owner === undefined ? {} : { members: [owner.name] };
}

function knownMembers(facts: Facts, directory: DirectoryFacts): readonly MemberFacts[] {
  if (facts.members.length > 0) return facts.members;
  return salvageable(facts, directory).find(({ isBlank }) => !isBlank)?.members ?? [];
}

/** A member publishes its client URLs through a leader, so its log cannot be blank afterwards. */
export function emptiedMember(facts: Facts, directory: DirectoryFacts): MemberFacts | undefined {
  const members = knownMembers(facts, directory);
  const own = members.find(
    ({ id, clientUrls }) => id === directory.memberId && clientUrls.length > 0,
  );
  if (directory.clusterId !== (facts.clusterId ?? directory.clusterId)) return undefined;
  return directory.isBlank && members.length > 1 && own && isDown(facts, own) ? own : undefined;
}

function divergence(facts: Facts, directory: DirectoryFacts, evidence: readonly string[]): Verdict {
  const { path, self } = directory;
  const all = salvageable(facts, directory);
  const right = all.filter(
    ({ damage, differences = [] }) => damage.length + differences.length === 0,
  );
  const text =
    'Stop all members, and build a cluster of one from them. This lists the keys in doubt';
  const next =
    self !== undefined && 2 * right.length > directory.members.length
      ? [{ text: 'Start the other members' }, ...rejoinSteps(facts, self, directory)]
      : [{ text, command: salvageCommand(all, besideOf(all[0]?.path ?? path, 'new')) }];
  return {
    id: 'data-differs',
    title: `The data in ${path} differs from that of other members`,
    evidence,
    next,
  };
}

/** Reports a stopped member whose directory records that the database was full. */
export const fullDirectories: Rule = (facts) =>
  facts.directories
    .filter(({ alarms }) => answering(facts).length === 0 && alarms.includes('NOSPACE'))
    .map(({ path }) => ({
      id: 'quota-full',
      title: `The database in ${path} had reached its quota`,
      evidence: ['the alarm NOSPACE is active, so the cluster refuses writes'],
      next: [
        {
          text: 'Start the member, and let the doctor look at the cluster',
          command: 'etcdkit doctor',
        },
        { text: 'See what takes the space', command: commandLine(['etcdkit', 'data', 'du', path]) },
      ],
    }));

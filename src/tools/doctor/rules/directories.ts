import { humanizeBytes } from '../../../base/go-format.js';
import { answering, commandLine, nameOf, rejoinSteps } from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { isReplaced } from '../member-state.js';
import type { Rule, Verdict } from '../verdict.js';
import {
  ALL_DAMAGED,
  LAST_RESORT,
  restoreClusterStep,
  restoreCommand,
  sourcesIn,
} from './backup-steps.js';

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
  const isOfCluster = answering(facts).some(({ status }) => status?.clusterId === clusterId);
  const isListed = facts.members.some(({ id }) => id === memberId);
  return isRemoved || (memberId !== '' && facts.members.length > 0 && isOfCluster && !isListed);
}

function unknownMember(id: string): MemberFacts {
  return { id, name: 'NAME', peerUrls: ['PEER_URL'], clientUrls: [], isLearner: false };
}

/** Reports damaged files that prevent a member from starting. */
export const damagedDirectories: Rule = (facts) =>
  facts.directories.flatMap((directory) => {
    const { path, damage, freeBytes = Number.POSITIVE_INFINITY } = directory;
    const found: Verdict[] = [];
    if (isReplaced(facts, directory)) return found;
    if (damage.length > 0) {
      found.push({ id: 'data-damaged', ...recovery(facts, directory) });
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
    return found;
  });

/**
 * Says how to recover from a damaged directory. The data is copied from the other members or,
 * if none of them is intact, restored from a backup.
 */
function recovery(facts: Facts, directory: DirectoryFacts): Omit<Verdict, 'id'> {
  const { memberId, clusterId, self, members, path, damage } = directory;
  const own = facts.members.find(({ id }) => id === memberId) ?? self;
  const others = (facts.members.length > 0 ? facts.members : members).length - 1;
  const verdict = { title: `No member can start with ${path}`, evidence: damage };
  const verify = {
    text: 'See which keys can still be read',
    command: commandLine(['etcdkit', 'db', 'verify', path]),
  };
  if (own === undefined || others <= 0) {
    const text = 'Restore a backup into a new directory, and start the member with that';
    const command = restoreCommand(`${path}.new`, own, own === undefined ? [] : [own]);
    return { ...verdict, next: [verify, { text, command }] };
  }
  const rejoin = rejoinSteps(facts, own, directory);
  if (isRemoved(facts, directory)) return { ...verdict, next: rejoin };
  const sources = sourcesIn(facts, clusterId);
  if (sources.state === 'none') {
    const restore = restoreClusterStep(`${path}.new`, own, sources.members);
    return { ...verdict, evidence: [...damage, ALL_DAMAGED], next: [verify, restore] };
  }
  const next = sources.state === 'intact' ? rejoin : [...rejoin, LAST_RESORT];
  if (!directory.isRepairable) return { ...verdict, next };
  const text = `Start ${nameOf(own)} again: it repairs its database from another member. Take the next steps only if it exits instead`;
  return { ...verdict, title: `The database in ${path} is damaged`, next: [{ text }, ...next] };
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

import { humanizeBytes } from '../../../../base/go-format.js';
import { answering, commandLine, nameOf, rejoinSteps } from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts } from '../facts.js';
import { isReplaced } from '../member-state.js';
import type { Rule, Verdict } from '../verdict.js';
import { oldDamage, recovery } from './recovery.js';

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
      found.push({
        id: 'data-damaged',
        ...recovery(facts, directory, isRemoved(facts, directory)),
      });
    } else found.push(...oldDamage(directory));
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

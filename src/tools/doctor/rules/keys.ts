/**
 * The doctor's rule for members whose keys differ, judged by the revisions and hashes that the
 * doctor has compared, or else by etcd's own alarm CORRUPT.
 */

import { listText } from '../../../base/list-text.js';
import { clusterCommand, fileCommand } from '../advice.js';
import type { Facts } from '../facts.js';
import { areAllEqual, areComparable, hashesDiffer, positionsConflict } from '../key-comparison.js';
import { answering, nameOf, votersOf } from '../member-state.js';
import { allOrNothing } from '../procedure.js';
import { rejoinProcedure } from '../rejoin-steps.js';
import { OBSERVED, type Premise, type Procedure, type Rule } from '../verdict.js';
import { mismatchedServers } from './mismatched-database.js';

/** The members that differ from the largest group. */
interface Split {
  readonly deviating: readonly string[];
  /** Whether that group has more than half of the voters. Those that gave no answer may differ. */
  readonly hasMajority: boolean;
}

/** Reports members whose keys differ from the other members' keys. */
export const differentKeys: Rule = (facts) => {
  const { hashes = [] } = facts;
  const alarms = answering(facts).flatMap(({ status }) => status?.alarms ?? []);
  const hasAlarm = alarms.some(({ kind }) => kind === 'CORRUPT');
  // The alarm names the member, unless the leader could not tell which one is wrong. The only
  // voter has the only copy, and cannot be replaced.
  const voters = votersOf(facts);
  const accused = (voters.length > 1 ? voters : []).flatMap(({ id }) =>
    alarms.some(({ kind, memberId }) => kind === 'CORRUPT' && memberId === id) ? id : [],
  );
  const positions = answering(facts).flatMap(({ memberId, position }) =>
    memberId && position ? { memberId, ...position } : [],
  );
  const byRevision = splitOf(facts, positions, positionsConflict, () => true);
  const split = byRevision ?? splitOf(facts, hashes, hashesDiffer, areComparable);
  // Only its own hash clears a member that the alarm names.
  const cleared = areAllEqual(hashes) ? hashes.map(({ memberId }) => memberId) : [];
  const deviating = split?.deviating ?? accused.filter((id) => !cleared.includes(id));
  if (deviating.length === 0 && !hasAlarm) return [];
  return [
    {
      id: 'keys-differ',
      premises: [majorityPremise(facts, split)],
      members: deviating.map((id) => memberName(facts, id)),
      title:
        deviating.length === 0
          ? 'The CORRUPT alarm is active: the keys of the members differed'
          : `The keys differ from those of the rest of the cluster on ${listText(deviating.map((id) => memberName(facts, id)))}`,
      evidence: [
        ...(byRevision ? positions : []).map(({ memberId, revision, minIndex, maxIndex }) => {
          const index = minIndex === maxIndex ? minIndex : `${minIndex} to ${maxIndex}`;
          return `${memberName(facts, memberId)}: revision ${revision} at applied index ${index}`;
        }),
        ...hashes.map(
          ({ memberId, hash, revision }) =>
            `${memberName(facts, memberId)}: hash ${hash} of the keys at revision ${revision}`,
        ),
        ...(hasAlarm ? ['the CORRUPT alarm is active, so the cluster refuses writes'] : []),
      ],
      next: [remedy(facts, deviating, hasAlarm)],
    },
  ];
};

/** A comparison shows which members are wrong only if more than half of them agree. */
function majorityPremise(facts: Facts, split: Split | undefined): Premise {
  if (mismatchedServers(facts).length > 0) {
    return {
      basis: 'assumed',
      claim: 'which side is right: a damaged member may have passed its keys on to a majority',
      check: {
        text: 'Stop the members, and run the doctor to check their databases against their WALs',
        command: fileCommand(['doctor', 'DATA_DIR', 'OTHER_DATA_DIR']),
      },
    };
  }
  if (split === undefined || split.hasMajority) return OBSERVED;
  return {
    basis: 'assumed',
    claim: 'which side is right: no majority has the same hash',
    check: {
      text: 'Start any member that is down, and run the doctor again. If the tie remains, stop the members, and run the doctor to check their databases against their WALs',
      command: fileCommand(['doctor', 'DATA_DIR', 'OTHER_DATA_DIR']),
    },
  };
}

/** The alarm protects the keys, so it is disarmed only if the wrong members are replaced. */
function remedy(facts: Facts, deviating: readonly string[], hasAlarm: boolean): Procedure {
  const members = facts.members.filter(({ id }) => deviating.includes(id));
  const disarm = {
    text: 'When all members have the same hash, let the cluster accept writes again',
    command: clusterCommand(facts, ['alarm', 'disarm']),
  };
  const compare = {
    text: 'Compare the members',
    command: clusterCommand(facts, ['endpoint', 'hashkv', '--cluster']),
  };
  return allOrNothing(
    ...members.map((member) => rejoinProcedure(facts, member, undefined, deviating)),
    ...(members.length === 0 ? [compare] : []),
    ...(hasAlarm ? [disarm] : []),
  );
}

/**
 * Returns undefined if no two members differ. Of equally large groups, that with the leader counts
 * as correct. Members that are known to be damaged have no vote.
 */
function splitOf<Answer extends { readonly memberId: string }>(
  facts: Facts,
  all: readonly Answer[],
  differ: (a: Answer, b: Answer) => boolean,
  canCompare: (a: Answer, b: Answer) => boolean,
): Split | undefined {
  const damaged = mismatchedServers(facts).map(({ memberId }) => memberId);
  const answers = all.filter(({ memberId }) => !damaged.includes(memberId));
  const leader = answering(facts).find(({ status }) => status?.leaderId)?.status?.leaderId;
  const [best] = answers
    .map((one) => {
      const group = answers.filter((other) => canCompare(one, other) && !differ(one, other));
      const deviating = answers.filter((other) => differ(one, other));
      return { group, deviating, hasLeader: group.some(({ memberId }) => memberId === leader) };
    })
    .filter(({ deviating }) => deviating.length > 0)
    .sort((a, b) => b.group.length - a.group.length || Number(b.hasLeader) - Number(a.hasLeader));
  return (
    best && {
      deviating: best.deviating.map(({ memberId }) => memberId),
      hasMajority: 2 * best.group.length > Math.max(all.length, votersOf(facts).length),
    }
  );
}

function memberName(facts: Facts, id: string): string {
  return nameOf(facts.members.find((member) => member.id === id) ?? { id, name: '' });
}

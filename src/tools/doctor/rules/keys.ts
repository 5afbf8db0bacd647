/**
 * The doctor's rule for members whose keys differ, judged by the hashes that the doctor has
 * compared, or else by etcd's own alarm CORRUPT.
 */

import { listText } from '../../../base/list-text.js';
import { groupedBy } from '../../../base/maps.js';
import { clusterCommand } from '../advice.js';
import type { Facts, HashFacts } from '../facts.js';
import { answering, nameOf } from '../member-state.js';
import { allOrNothing } from '../procedure.js';
import { rejoinProcedure } from '../rejoin-steps.js';
import { OBSERVED, type Premise, type Procedure, type Rule } from '../verdict.js';
import { mismatchedServers } from './mismatched-database.js';

/** Reports members whose keys differ from the other members' keys. */
export const differentKeys: Rule = (facts) => {
  const alarms = answering(facts).flatMap(({ status }) => status?.alarms ?? []);
  const hasAlarm = alarms.some(({ kind }) => kind === 'CORRUPT');
  // The alarm names the member, unless the leader could not tell which one is wrong.
  const accused = facts.members.flatMap(({ id }) =>
    alarms.some(({ kind, memberId }) => kind === 'CORRUPT' && memberId === id) ? id : [],
  );
  const deviating = facts.hashes === undefined ? accused : deviatingMembers(facts);
  if (deviating.length === 0 && !hasAlarm) return [];
  const hashes = facts.hashes ?? [];
  const first = hashes[0]?.revision;
  return [
    {
      id: 'keys-differ',
      premises: [majorityPremise(facts, deviating)],
      members: deviating.map((id) => memberName(facts, id)),
      title:
        deviating.length === 0
          ? 'The CORRUPT alarm is active: the keys of the members differed'
          : `The keys differ from those of the rest of the cluster on ${listText(deviating.map((id) => memberName(facts, id)))}`,
      evidence: [
        ...hashes.map(
          ({ memberId, hash }) =>
            `${memberName(facts, memberId)}: hash ${hash} of the keys at revision ${first}`,
        ),
        ...(hasAlarm ? ['the CORRUPT alarm is active, so the cluster refuses writes'] : []),
      ],
      next: [remedy(facts, deviating, hasAlarm)],
    },
  ];
};

/** Hashes show which members are wrong only if more than half of them agree. */
function majorityPremise(facts: Facts, deviating: readonly string[]): Premise {
  if (mismatchedServers(facts).length > 0) {
    return {
      basis: 'assumed',
      claim: 'which side is right: a damaged member may have passed its keys on to a majority',
      check: {
        text: 'Stop the members, and run the doctor to check their databases against their WALs',
        command: 'etcdkit doctor DATA_DIR OTHER_DATA_DIR',
      },
    };
  }
  const compared = facts.hashes?.filter(
    (each) => each.compactRevision === facts.hashes?.[0]?.compactRevision,
  );
  if (compared === undefined || 2 * deviating.length < compared.length) return OBSERVED;
  return {
    basis: 'assumed',
    claim: 'which side is right: no majority has the same hash',
    check: {
      text: 'Start any member that is down, and run the doctor again. If the tie remains, stop the members, and run the doctor to check their databases against their WALs',
      command: 'etcdkit doctor DATA_DIR OTHER_DATA_DIR',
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
 * Groups the members by hash and returns the members outside the largest group. If two groups are
 * equally large, the group with the leader counts as correct. Members that are known to be damaged
 * have no vote.
 */
function deviatingMembers(facts: Facts): readonly string[] {
  const compactRevision = facts.hashes?.[0]?.compactRevision;
  const damaged = mismatchedServers(facts).map(({ memberId }) => memberId);
  const hashes = (facts.hashes ?? []).filter(
    (each) => each.compactRevision === compactRevision && !damaged.includes(each.memberId),
  );
  const leader = answering(facts).find(({ status }) => status?.leaderId)?.status?.leaderId;
  const groups = groupedBy(hashes, ({ hash }) => hash);
  const hasLeader = (group: readonly HashFacts[]) => group.some((one) => one.memberId === leader);
  const [, ...others] = [...groups.values()].sort(
    (a, b) => b.length - a.length || Number(hasLeader(b)) - Number(hasLeader(a)),
  );
  return others.flat().map(({ memberId }) => memberId);
}

function memberName(facts: Facts, id: string): string {
  return nameOf(facts.members.find((member) => member.id === id) ?? { id, name: '' });
}

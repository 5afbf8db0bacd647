/**
 * Shared by the rules for damaged members (`recovery.ts`, `repairs.ts`): decides whether any other
 * member can still supply the data, and builds the steps that restore a backup if none can.
 */

import { addressOf } from '../../../client/endpoint.js';
import { fileCommand, initialClusterOf } from '../advice.js';
import type { DirectoryFacts, Facts, MemberFacts, ServerFacts } from '../facts.js';
import { answering, nameOf } from '../member-state.js';
import { procedure } from '../procedure.js';
import type { Procedure, Step } from '../verdict.js';

/**
 * Whether any member could send its copy of the data to a damaged member. Learners count, because
 * they can send it too.
 */
export interface Donors {
  /** `none` if every member is known to be damaged; `intact` if one is known not to be. */
  readonly state: 'intact' | 'unknown' | 'none';
  /** All members of the cluster; empty if they are not known. */
  readonly members: readonly MemberFacts[];
}

/** The step to add after advice that needs an intact member, when none is known to be intact. */
export const LAST_RESORT: Step = {
  text: 'If no other member is intact, none of this helps: run the doctor on the data directories of all members, to salvage one or restore a backup',
  optional: true,
};

export const ALL_DAMAGED = 'every member of the cluster is damaged, so none can supply the state';

/**
 * Finds out whether a cluster has an intact member.
 * @param clusterId undefined if no data directory of the cluster was read
 */
export function donorsIn(facts: Facts, clusterId: string | undefined): Donors {
  const directories = facts.directories.filter((each) => each.clusterId === clusterId);
  // Members that stopped at different times may know different members.
  const listed = [...facts.members, ...directories.flatMap(({ members }) => members)];
  const members = listed.filter(({ id }, at) => listed.findIndex((each) => each.id === id) === at);
  const isSound = ({ damage, isRemoved, isInUse, isEmpty }: DirectoryFacts): boolean =>
    damage.length === 0 && !isEmpty && !isRemoved && !isInUse;
  if (answering(facts).length > 0 || directories.some(isSound)) return { state: 'intact', members };
  const isDamaged = (member: MemberFacts): boolean =>
    directories.some(({ memberId, damage }) => memberId === member.id && damage.length > 0) ||
    facts.servers.some((server) => server.isRepairing === true && isServerOf(server, member));
  return { state: members.length > 0 && members.every(isDamaged) ? 'none' : 'unknown', members };
}

/**
 * Whether a server is this member. A server that is repairing its files does not tell its member
 * id, so its address is compared then.
 */
export function isServerOf({ memberId, endpoint }: ServerFacts, member: MemberFacts): boolean {
  if (memberId !== undefined) return memberId === member.id;
  return member.clientUrls.some((url) => addressOf(url) === addressOf(endpoint));
}

/** Returns the command that restores a backup for `own`, as one of `members`. */
export function restoreCommand(
  path: string,
  own: MemberFacts | undefined,
  members: readonly MemberFacts[],
): string {
  const words = ['snapshot', 'restore', 'BACKUP.db', `--data-dir=${path}`];
  if (own === undefined || own.peerUrls.length === 0) return fileCommand(words);
  return fileCommand([
    ...words,
    `--name=${nameOf(own)}`,
    `--initial-cluster=${initialClusterOf(members)}`,
    `--initial-advertise-peer-urls=${own.peerUrls.join()}`,
  ]);
}

/** Returns one member's part in restoring a whole cluster into the new directory `path`. */
export function restoreClusterProcedure(
  path: string,
  own: MemberFacts,
  members: readonly MemberFacts[],
): Procedure {
  // A restore makes a voter of every member that it names, so learners must be added afterwards.
  if (own.isLearner) {
    const text = `Restore a backup on the voters, and add ${nameOf(own)} again as a learner`;
    return procedure(['restore'], [{ text }]);
  }
  const voters = members.filter(({ isLearner }) => !isLearner);
  const text = `Stop all members, restore the same backup into a new directory for each, and start them with those. For ${nameOf(own)}`;
  return procedure(['restore'], [{ text, command: restoreCommand(path, own, voters) }]);
}

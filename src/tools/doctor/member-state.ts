/**
 * Small questions about members and servers that many rules ask of the facts. A member is an entry
 * in the cluster's list of members. A server is whatever the doctor found at one endpoint.
 */

import { SILENCE } from '../../client/diagnosis.js';
import type { DirectoryFacts, Facts, MemberFacts, ServerFacts } from './facts.js';
import { total } from './series/metrics.js';

/** Returns the name of a member, or its id if it has never started. */
export function nameOf({ name, id }: Pick<MemberFacts, 'name' | 'id'>): string {
  return name === '' ? id : name;
}

export function votersOf({ members }: Facts): readonly MemberFacts[] {
  return members.filter(({ isLearner }) => !isLearner);
}

/**
 * Whether a server that does not answer may still be running: its port is open, or packets to it
 * are dropped.
 */
export function isSilent({ failure }: Pick<ServerFacts, 'failure'>): boolean {
  return failure?.layer === 'deadline' || failure?.problem === SILENCE;
}

/** Returns a server's name for the evidence of a verdict: its member name, or else its endpoint. */
export function serverName(facts: Facts, { endpoint, memberId }: ServerFacts): string {
  const member = facts.members.find(({ id }) => id === memberId);
  return member === undefined || facts.members.length === 1 ? endpoint : nameOf(member);
}

/** Returns the servers that answer, one for each member. */
export function answering(facts: Facts): readonly ServerFacts[] {
  const servers = facts.servers.filter(({ status }) => status !== undefined);
  return servers.filter(
    ({ memberId }, at) => servers.findIndex((server) => server.memberId === memberId) === at,
  );
}

/** Returns the member that has replaced the given member at the same peer URL, if there is one. */
export function successorOf(
  { members }: Facts,
  { id, peerUrls }: MemberFacts,
): MemberFacts | undefined {
  return members.find((other) => {
    return other.id !== id && other.peerUrls.some((url) => peerUrls.includes(url));
  });
}

/**
 * Whether a member does not answer and the other members have no connection to it. Both are
 * required, because a running member's client URL may just be unreachable from this machine.
 */
export function isDown(facts: Facts, { id }: MemberFacts): boolean {
  const servers = answering(facts);
  if (servers.some(({ memberId }) => memberId === id)) return false;
  if (facts.servers.some((each) => (each.isRepairing || each.isOverloaded) && each.memberId === id))
    return false;
  const connections = servers.map(({ metrics }) =>
    total(metrics?.last ?? {}, 'etcd_network_active_peers', `Remote="${id}"`),
  );
  return !connections.some((count) => count !== undefined && count > 0);
}

/** Whether the member that owned a directory was removed and now runs with a new directory. */
export function isReplaced(facts: Facts, { self }: DirectoryFacts): boolean {
  const successor = self && successorOf(facts, self);
  return successor !== undefined && !isDown(facts, successor);
}

/** Whether both a server's initial status and its latest metrics show that it has no leader. */
export function isLeaderless({ status, metrics }: ServerFacts): boolean {
  const hasFoundOne = total(metrics?.last ?? {}, 'etcd_server_has_leader') === 1;
  return status?.leaderId === '' && !hasFoundOne;
}

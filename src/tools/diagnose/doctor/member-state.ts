import { answering, successorOf } from './advice.js';
import type { DirectoryFacts, Facts, MemberFacts, ServerFacts } from './facts.js';
import { total } from './metrics.js';

/**
 * Whether a member does not answer and the other members have no connection to it. Both are
 * required, because a running member's client URL may just be unreachable from this machine.
 */
export function isDown(facts: Facts, { id }: MemberFacts): boolean {
  const servers = answering(facts);
  if (servers.some(({ memberId }) => memberId === id)) return false;
  if (facts.servers.some(({ memberId, isRepairing }) => isRepairing && memberId === id))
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

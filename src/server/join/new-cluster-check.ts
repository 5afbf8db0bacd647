import { errorMessage } from '../../base/errors.js';
import { type InitialCluster, identities } from '../../member/bootstrap/new-member.js';
import type { PeerCalls } from '../../member/ports/peer-calls.js';
import { hasNotStarted } from './next-step.js';

/**
 * Returns why a member without data must not start as a member of a new cluster; undefined if it
 * may. Every other member must answer, because a silent one may hold the only copy of the data. It
 * either has no data, or has begun this very cluster and has never heard from this member.
 * @throws Error with etcd's text if the initial cluster contradicts itself
 */
export async function refusalToCreate(
  initial: InitialCluster,
  calls: Pick<PeerCalls, 'members'>,
  timeoutMillis: number,
): Promise<string | undefined> {
  const planned = identities(initial);
  const ask = async (name: string, urls: readonly string[]): Promise<string[]> => {
    try {
      const { clusterId, members } = await calls.members(urls, timeoutMillis);
      if (clusterId === 0n && members.length === 0) return [];
      const own = members.find(({ id }) => id === planned.memberId);
      const isNew = clusterId === planned.clusterId && own !== undefined && hasNotStarted(own);
      return isNew ? [] : [`${name} has data`];
    } catch (error) {
      return [`${name} does not answer (${errorMessage(error)})`];
    }
  };
  const others = [...initial.peerUrls].filter(([name]) => name !== initial.name);
  const reasons = (await Promise.all(others.map(([name, urls]) => ask(name, urls)))).flat();
  return reasons.length === 0 ? undefined : reasons.join('; ');
}

import type { EtcdError } from '../../../protocol/proto/errors.js';
import type { LogEntry } from '../../../storage/offline/log-reader.js';
import { applyMembershipChange } from '../../membership/apply-conf-change.js';
import type { Cluster } from '../../membership/cluster.js';
import { loggedRequestOf } from '../outcomes/logged-request.js';
import type { StoredFacts } from '../outcomes/stored-facts.js';

/** Applies an entry if it concerns the members. Returns why the cluster has refused it, if it has. */
export function applyMemberEntry(
  cluster: Cluster,
  entry: LogEntry,
  facts: StoredFacts | undefined,
): EtcdError | undefined {
  const logged = loggedRequestOf(entry);
  if (logged.kind === 'clusterMemberAttrSet') {
    const { name = '', clientUrls = [] } = logged.request.memberAttributes ?? {};
    cluster.setAttributes(logged.request.memberID, name, clientUrls);
  }
  if (logged.kind !== 'conf') return undefined;
  // No file records `--max-learners`, but a member that the database knows was within that limit.
  const { nodeId = 0n } = logged.request;
  const wasAccepted = facts?.members.has(nodeId) || facts?.removedMembers.has(nodeId);
  const maxLearners = wasAccepted ? Number.POSITIVE_INFINITY : undefined;
  return applyMembershipChange(cluster, entry, maxLearners).refusal;
}

import { type EtcdError, etcdError } from '../../protocol/proto/errors.js';
import { decodeConfChange } from '../../raft/confchange/codec.js';
import {
  type ConfChange,
  ConfChangeType,
  isConfChangeV2,
} from '../../raft/confchange/conf-change.js';
import type { Entry } from '../../raft/types.js';
import type { Cluster } from './cluster.js';
import { decodeMember, type Member } from './member.js';

/** A configuration change to pass on to Raft. If the change was refused, includes the reason. */
export interface MembershipChange {
  readonly change: ConfChange;
  readonly refusal: EtcdError | undefined;
  /** The member before the change; undefined if it did not exist. */
  readonly before: Member | undefined;
}

/** Maximum number of learners in a cluster, unless `--max-learners` changes it. */
const DEFAULT_MAX_LEARNERS = 1;

/**
 * Applies a committed configuration change to the membership. A refused change is passed on to Raft
 * with node id 0, so that Raft ignores it.
 * @param maxLearners maximum number of learners in the cluster; must be the same on all members, or
 *   they would reach different results
 * @throws Error for a ConfChangeV2, which etcd never writes
 */
export function applyMembershipChange(
  cluster: Cluster,
  entry: Entry,
  maxLearners = DEFAULT_MAX_LEARNERS,
): MembershipChange {
  const change = decodeConfChange(entry);
  if (isConfChangeV2(change)) {
    throw new Error(`the log entry ${entry.index} holds a ConfChangeV2, which etcd does not use`);
  }
  const before = cluster.member(change.nodeId);
  const refusal = refusalOf(cluster, change, maxLearners);
  if (refusal !== undefined) return { change: { ...change, nodeId: 0n }, refusal, before };
  carryOut(cluster, change);
  return { change, refusal: undefined, before };
}

function refusalOf(
  cluster: Cluster,
  change: ConfChange,
  maxLearners: number,
): EtcdError | undefined {
  const { nodeId, type } = change;
  if (cluster.isRemoved(nodeId)) return etcdError('MemberNotFound');
  const known = cluster.member(nodeId);
  switch (type) {
    case ConfChangeType.AddNode:
    case ConfChangeType.AddLearnerNode:
      return refusalToAdd(cluster, change, known, maxLearners);
    case ConfChangeType.RemoveNode:
      return known === undefined ? etcdError('MemberNotFound') : undefined;
    case ConfChangeType.UpdateNode:
      if (known === undefined) return etcdError('MemberNotFound');
      return urlsAreTaken(cluster, change) ? etcdError('PeerURLExist') : undefined;
  }
}

function refusalToAdd(
  cluster: Cluster,
  change: ConfChange,
  known: Member | undefined,
  maxLearners: number,
): EtcdError | undefined {
  const { isPromote } = decodeMember(change.context.toString());
  if (isPromote) {
    if (known === undefined) return etcdError('MemberNotFound');
    return known.isLearner ? undefined : etcdError('MemberNotLearner');
  }
  if (known !== undefined) return etcdError('MemberExist');
  if (urlsAreTaken(cluster, change)) return etcdError('PeerURLExist');
  if (change.type !== ConfChangeType.AddLearnerNode) return undefined;
  const learners = cluster.members().filter(({ isLearner }) => isLearner);
  return learners.length >= maxLearners ? etcdError('TooManyLearners') : undefined;
}

function urlsAreTaken(cluster: Cluster, { nodeId, context }: ConfChange): boolean {
  const { peerUrls } = decodeMember(context.toString());
  return cluster
    .members()
    .some(
      (member) => member.id !== nodeId && member.peerUrls.some((url) => peerUrls.includes(url)),
    );
}

function carryOut(cluster: Cluster, { nodeId, type, context }: ConfChange): void {
  if (type === ConfChangeType.RemoveNode) {
    cluster.remove(nodeId);
    return;
  }
  const { isPromote, ...described } = decodeMember(context.toString());
  const known = cluster.member(nodeId);
  if (known !== undefined && isPromote) {
    cluster.put({ ...known, isLearner: false });
  } else if (known !== undefined) {
    // Take `isLearner` from the update, as etcd's members do. etcd omits the flag from the updates
    // that it proposes, so an updated learner loses the flag. If we kept the flag, a later
    // promotion would succeed here and be refused by etcd's members.
    const { peerUrls, isLearner } = described;
    cluster.put({ ...known, peerUrls, isLearner });
  } else {
    cluster.put({ ...described, isLearner: type === ConfChangeType.AddLearnerNode });
  }
}

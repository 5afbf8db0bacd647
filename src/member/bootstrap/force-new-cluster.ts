import { EMPTY_BYTES } from '../../base/bytes.js';
import type { Logger } from '../../base/logger.js';
import { decodeConfChange, encodeConfChange } from '../../raft/confchange/codec.js';
import { ConfChangeType, isConfChangeV2 } from '../../raft/confchange/conf-change.js';
import type { MemoryStorage } from '../../raft/memory-storage.js';
import { type Entry, EntryType } from '../../raft/types.js';
import type { WalWriter } from '../../storage/wal/writer.js';
import { additionContext, promotionContext } from '../membership/change-context.js';
import type { Cluster } from '../membership/cluster.js';
import { formatId, isSoleVoter } from '../membership/member.js';

/**
 * The peer URL that this member gets if it is missing from the member list. etcd uses the same URL.
 */
const PLACEHOLDER_PEER_URL = 'http://localhost:2380';

export interface ForceNewClusterOptions {
  readonly logger: Logger;
  /** The log as read from disk. */
  readonly storage: MemoryStorage;
  readonly wal: Pick<WalWriter, 'save'>;
  /** The membership after the entry at `consistentIndex` was applied. */
  readonly cluster: Pick<Cluster, 'id' | 'localMemberId' | 'members' | 'isRemoved'>;
  readonly consistentIndex: number;
}

/**
 * Makes this member the only member of its cluster: drops the entries that may be uncommitted, and
 * commits the removal of all other members, in memory and on disk (etcd: server/storage/util.go).
 * @throws Error if this member was removed from the cluster, since a removed id can't be reused; if
 *   a part of the log is missing; or if the log contains a ConfChangeV2
 */
export async function forceNewCluster(options: ForceNewClusterOptions): Promise<void> {
  const { logger, storage, wal, cluster, consistentIndex } = options;
  const { hardState } = storage.initialState();
  if (hardState === undefined) return;
  if (cluster.isRemoved(cluster.localMemberId)) {
    throw new Error(
      `member ${formatId(cluster.localMemberId)} was removed from its cluster; --force-new-cluster can't bring it back`,
    );
  }
  const storedCommit = Math.max(hardState.commit, consistentIndex);
  const lastIndex = storage.lastIndex();
  if (storedCommit > lastIndex) {
    throw new Error(
      `the log ends at index ${lastIndex}, but index ${storedCommit} was committed: a part of the log is missing`,
    );
  }
  // A sole voter commits and acknowledges all that it writes, but stores that index only later.
  const keepsTail = [storedCommit, lastIndex].some((index) => isSoleVoterAt(options, index));
  const commit = keepsTail ? lastIndex : storedCommit;
  logger.info('forcing restart member', {
    'cluster-id': formatId(cluster.id),
    'local-member-id': formatId(cluster.localMemberId),
    'wal-commit-index': hardState.commit,
    'commit-index': commit,
  });
  if (commit < lastIndex) {
    logger.warn('discarding WAL entries that are not known to be committed', {
      'first-index': commit + 1,
      'last-index': lastIndex,
      consequence: 'if the old cluster has acknowledged them, these writes are lost',
    });
  }
  // A member that drops entries is not the sole voter, so at least one change overwrites them.
  const entries = changesToBeAlone(options, commit).map((content, position): Entry => {
    return { term: hardState.term, index: commit + 1 + position, ...content };
  });
  const state = { ...hardState, commit: commit + entries.length };
  await wal.save(state, entries);
  storage.append(entries);
  storage.setHardState(state);
}

type EntryContent = Pick<Entry, 'type' | 'data'>;

function isSoleVoterAt(options: ForceNewClusterOptions, index: number): boolean {
  const members = [...rolesAt(options, index)].map(([id, role]) => ({
    id,
    isLearner: role === 'learner',
  }));
  return isSoleVoter(members, options.cluster.localMemberId);
}

/**
 * Returns the configuration changes that leave only this member in the cluster. The member becomes
 * a voter before the other members are removed, because the cluster must have a voter at every
 * moment.
 */
function changesToBeAlone(options: ForceNewClusterOptions, commit: number): EntryContent[] {
  const { localMemberId } = options.cluster;
  const roles = rolesAt(options, commit);
  const changes: EntryContent[] = [];
  const own = roles.get(localMemberId);
  if (own === undefined) {
    const member = { id: localMemberId, peerUrls: [PLACEHOLDER_PEER_URL], isLearner: false };
    const context = additionContext({ ...member, name: '', clientUrls: [] });
    changes.push(change(ConfChangeType.AddNode, localMemberId, context));
  } else if (own === 'learner') {
    changes.push(change(ConfChangeType.AddNode, localMemberId, promotionContext(localMemberId)));
  }
  for (const id of roles.keys()) {
    if (id !== localMemberId) changes.push(change(ConfChangeType.RemoveNode, id, EMPTY_BYTES));
  }
  return changes;
}

function change(type: ConfChangeType, nodeId: bigint, context: Buffer): EntryContent {
  return encodeConfChange({ id: 0n, type, nodeId, context });
}

type MemberRole = 'voter' | 'learner';

/** The role of each member after the entries up to `commit` are applied. */
function rolesAt(
  { storage, cluster, consistentIndex }: ForceNewClusterOptions,
  commit: number,
): Map<bigint, MemberRole> {
  const roles = new Map<bigint, MemberRole>();
  for (const { id, isLearner } of cluster.members()) roles.set(id, isLearner ? 'learner' : 'voter');
  const first = Math.max(consistentIndex + 1, storage.firstIndex());
  for (const entry of storage.entries(first, commit + 1, Number.POSITIVE_INFINITY)) {
    if (entry.type === EntryType.Normal) continue;
    const { type, nodeId } = v1Change(entry);
    if (type === ConfChangeType.AddNode) roles.set(nodeId, 'voter');
    else if (type === ConfChangeType.AddLearnerNode) roles.set(nodeId, 'learner');
    else if (type === ConfChangeType.RemoveNode) roles.delete(nodeId);
  }
  return roles;
}

function v1Change(entry: Entry) {
  const decoded = decodeConfChange(entry);
  if (!isConfChangeV2(decoded)) return decoded;
  throw new Error(`the log entry ${entry.index} holds a ConfChangeV2, which etcd does not use`);
}

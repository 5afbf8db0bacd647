import { type Entry, EntryType } from '../../raft/types.js';
import type { Row } from '../../storage/backend/backend.js';
import { MemoryBackend } from '../../storage/backend/memory.js';
import { decodeV2Store } from '../../storage/snap/v2-store-json.js';
import type { WalIdentity } from '../../storage/wal/record-types.js';
import { decodeApplied } from '../apply/requests.js';
import { decodeLoggedRequest } from '../apply/store-request.js';
import { applyMembershipChange } from '../membership/apply-conf-change.js';
import { Cluster } from '../membership/cluster.js';

/** The rows of the backend that describe a membership. */
export interface MembershipRows {
  readonly members: readonly Row[];
  readonly removed: readonly Row[];
  /** Undefined if the members have not agreed on a version yet. */
  readonly clusterVersion: string | undefined;
}

/**
 * Rebuilds the membership as of the entry `upTo`. Like 3.4 and 3.5, it starts from the v2 store in
 * the `.snap` file and replays the entries after that snapshot. The membership buckets in a 3.4 or
 * 3.5 database can't be trusted, because `snapshot restore` of those releases leaves the members of
 * the old cluster in these buckets.
 * @param store the v2 store as JSON; undefined if the log is complete
 * @param entries the entries after the snapshot
 * @throws SnapError, StoreWriteError, DecodeError
 */
export function loggedMembership(
  identity: WalIdentity,
  store: Buffer | undefined,
  entries: readonly Entry[],
  upTo: number,
): MembershipRows {
  const backend = new MemoryBackend();
  const cluster = new Cluster(identity.clusterId, identity.memberId, backend);
  if (store !== undefined) loadV2Members(cluster, store);
  for (const entry of entries) if (entry.index <= upTo) applyEntry(cluster, entry);
  const all = Buffer.alloc(0);
  return {
    members: [...backend.range('members', all)],
    removed: [...backend.range('members_removed', all)],
    clusterVersion: cluster.version,
  };
}

/** Adds the members in the v2 store of a `.snap` file to a cluster. */
export function loadV2Members(cluster: Cluster, store: Buffer): void {
  const { members, removed, clusterVersion } = decodeV2Store(store);
  for (const member of members) cluster.put(member);
  for (const id of removed) cluster.remove(id);
  if (clusterVersion !== undefined) cluster.setVersion(clusterVersion);
}

function applyEntry(cluster: Cluster, entry: Entry): void {
  if (entry.type !== EntryType.Normal) {
    applyMembershipChange(cluster, entry);
    return;
  }
  if (entry.data.length === 0) return;
  const logged = decodeLoggedRequest(entry.data);
  if (logged?.kind === 'clusterVersionSet') {
    cluster.setVersion(decodeApplied(logged.kind, logged.request).ver);
  } else if (logged?.kind === 'clusterMemberAttrSet') {
    const { memberID, memberAttributes } = decodeApplied(logged.kind, logged.request);
    const { name = '', clientUrls = [] } = memberAttributes ?? {};
    cluster.setAttributes(memberID, name, clientUrls);
  }
}

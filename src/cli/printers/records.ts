import type { PlainObject } from '../../base/plain-value.js';
import type { Member } from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import { followRecord } from './follow-text.js';
import { hexId } from './go-text.js';
import type { EndpointHashKv, EndpointHealth, EndpointStatus } from './printer.js';

/*
 * Converts list items to records for the formats csv, jsonl and yaml. All records of a list have
 * the same fields, and ids are hexadecimal, the form that commands accept.
 */

export function memberRecord({ ID, name, peerURLs, clientURLs, isLearner }: Member): PlainObject {
  return {
    id: hexId(ID),
    name,
    peer_urls: peerURLs,
    client_urls: clientURLs,
    is_learner: isLearner,
  };
}

export function healthRecord({ endpoint, health, took, error }: EndpointHealth): PlainObject {
  return { endpoint, health, took, error };
}

export function statusRecord({ endpoint, status }: EndpointStatus): PlainObject {
  const { header, downgradeInfo } = status;
  return {
    endpoint,
    cluster_id: hexId(header?.clusterId ?? 0n),
    member_id: hexId(header?.memberId ?? 0n),
    version: status.version,
    storage_version: status.storageVersion,
    revision: header?.revision ?? 0,
    db_size: status.dbSize,
    db_size_in_use: status.dbSizeInUse,
    db_size_quota: status.dbSizeQuota,
    leader: hexId(status.leader),
    is_learner: status.isLearner,
    raft_term: status.raftTerm,
    raft_index: status.raftIndex,
    raft_applied_index: status.raftAppliedIndex,
    errors: status.errors,
    downgrade_target_version: downgradeInfo?.targetVersion ?? '',
    downgrade_enabled: downgradeInfo?.enabled ?? false,
    ...(status.follow === undefined ? {} : { follow: followRecord(status.follow) }),
  };
}

export function hashKvRecord({ endpoint, hashKv }: EndpointHashKv): PlainObject {
  const { hash, hashRevision, compactRevision } = hashKv;
  return { endpoint, hash, hash_revision: hashRevision, compact_revision: compactRevision };
}

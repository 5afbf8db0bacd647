import { MINUTE } from '../base/period.js';
import { memoryLimit } from '../base/platform/process/memory-limit.js';
import { queueLimits } from '../base/queue-limits.js';
import type { InitialCluster } from '../member/bootstrap/new-member.js';
import type { OpenMemberSettings } from '../member/bootstrap/open-member-options.js';
import { ROW_CACHE_BYTES } from '../storage/mvcc/row-cache.js';
import type { ServerConfig } from './config/server-config.js';

/** Interval between Raft log entries that record the remaining time of a lease, ms. */
const LEASE_CHECKPOINT_MILLIS = 5 * MINUTE;

/** The log entries that are kept for members that lag behind may use this share of the memory. */
const CATCH_UP_LOG_SHARE = 1 / 8;

/** By default, the row cache may use this share of the memory, up to the maximum below. */
const READ_CACHE_SHARE = 1 / 16;
const MAX_DEFAULT_READ_CACHE_BYTES = 1024 * 1024 * 1024;

/**
 * Returns the default of `--read-cache-bytes` for a machine or container with `memoryBytes` of
 * memory.
 */
export function defaultReadCacheBytes(memoryBytes: number): number {
  const share = Math.floor(memoryBytes * READ_CACHE_SHARE);
  return Math.max(ROW_CACHE_BYTES, Math.min(share, MAX_DEFAULT_READ_CACHE_BYTES));
}

/** Returns the capacity of the row cache, in bytes. */
export function readCacheBytes(config: ServerConfig): number {
  return config.readCacheBytes ?? defaultReadCacheBytes(memoryLimit());
}

/** Returns the configuration with the settings that depend on the machine or on feature gates. */
export function memberSettings(config: ServerConfig): OpenMemberSettings {
  return {
    ...config,
    readCacheBytes: readCacheBytes(config),
    catchUpBytes: CATCH_UP_LOG_SHARE * memoryLimit(),
    queueLimits: queueLimits(memoryLimit()),
    leaseCheckpointMillis: config.features.LeaseCheckpoint ? LEASE_CHECKPOINT_MILLIS : undefined,
    persistsLeaseCheckpoints: config.features.LeaseCheckpointPersist,
    prioritizesLeaseRevoke: config.features.PriorityRequest,
  };
}

/** Returns the settings with which a new member creates or joins a cluster. */
export function initialCluster(config: ServerConfig): InitialCluster {
  const { initialClusterError: error } = config;
  const peerUrls = new Map(
    [...config.initialCluster].map(([name, urls]) => [name, urls.map(({ text }) => text)]),
  );
  return {
    name: config.name,
    // As in etcd, a restarted member ignores `--initial-cluster`, even if it is invalid.
    get peerUrls() {
      if (error === undefined) return peerUrls;
      throw new Error(`error setting up initial cluster: ${error.message}`);
    },
    advertisedPeerUrls: config.advertisePeerUrls.map(({ text }) => text),
    token: config.initialClusterToken,
    state: config.initialClusterState,
    discovery: config.discovery,
  };
}

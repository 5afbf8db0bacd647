import { availableParallelism, cpus } from 'node:os';
import { join } from 'node:path';
import { formatGoDuration, formatGoMillis } from '../base/go-format.js';
import type { LogFields } from '../base/logger.js';
import { SYSTEM_NAME } from '../base/platform/process/system-name.js';
import { BUILD_COMMIT, ETCD_VERSION } from '../base/version.js';
import type { ClusterDiscovery } from '../member/bootstrap/cluster-discovery.js';
import type { LocalMember } from '../member/local-member.js';
import { formatId } from '../member/membership/member.js';
import type { MemberUrl } from '../protocol/net/address.js';
import type { ServerConfig } from './config/server-config.js';

const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;

const texts = (urls: readonly MemberUrl[]): string[] => urls.map(({ text }) => text);

/**
 * Returns the fields of the log line `starting an etcd server`: the effective configuration with
 * etcd's names, formats and order, followed by the ids.
 */
export function startFields(
  config: ServerConfig,
  { cluster }: { readonly cluster: Pick<LocalMember['cluster'], 'id' | 'localMemberId'> },
  isRestart: boolean,
): LogFields {
  const walDir = config.walDir ?? '';
  return {
    'etcd-version': ETCD_VERSION,
    'git-sha': BUILD_COMMIT,
    'go-version': `node${process.versions.node}`,
    'go-os': SYSTEM_NAME,
    'go-arch': process.arch,
    'max-cpu-set': availableParallelism(),
    'max-cpu-available': cpus().length,
    'member-initialized': isRestart,
    name: config.name,
    'data-dir': config.dataDir,
    'wal-dir': walDir,
    'wal-dir-dedicated': walDir,
    'member-dir': join(config.dataDir, 'member'),
    'force-new-cluster': config.forceNewCluster,
    'heartbeat-interval': formatGoMillis(config.heartbeatMillis),
    'election-timeout': formatGoMillis(config.electionTicks * config.heartbeatMillis),
    'initial-election-tick-advance': config.initialElectionTickAdvance,
    'snapshot-count': config.snapshotCount,
    'max-wals': config.maxWalFiles,
    'max-snapshots': config.maxSnapshotFiles,
    'snapshot-catchup-entries': config.snapshotCatchUpEntries,
    'initial-advertise-peer-urls': texts(config.advertisePeerUrls),
    'listen-peer-urls': texts(config.listenPeerUrls),
    'advertise-client-urls': texts(config.advertiseClientUrls),
    'listen-client-urls': texts(config.listenClientUrls),
    'listen-metrics-urls': texts(config.listenMetricsUrls),
    'local-address': '',
    cors: config.cors,
    'host-whitelist': config.hostWhitelist,
    ...bootstrapFields(config, isRestart),
    'quota-backend-bytes': config.quotaBackendBytes || DEFAULT_QUOTA_BYTES,
    'max-request-bytes': config.maxRequestBytes,
    'max-concurrent-streams': config.maxConcurrentStreams,
    'pre-vote': config.preVote,
    'feature-gates': [...config.explicitFeatures]
      .map(([name, on]) => `${name}=${on}`)
      .sort()
      .join(','),
    // Always false, because the check is now enabled by a feature gate.
    'initial-corrupt-check': false,
    'corrupt-check-time-interval': formatGoMillis(config.corruptCheckMillis),
    'compact-check-time-interval': formatGoMillis(config.compactHashCheckMillis),
    ...compactionFields(config),
    ...discoveryFields(config.discovery),
    'downgrade-check-interval': formatGoMillis(config.downgradeCheckMillis),
    'max-learners': config.maxLearners,
    'v2-deprecation': config.discardsV2Data ? 'write-only-skip-check' : 'write-only',
    'member-id': formatId(cluster.localMemberId),
    'cluster-id': formatId(cluster.id),
  };
}

/**
 * Returns the bootstrap settings. On a restart the member list and the token are empty, because
 * they have no effect: the member reads its cluster from its data directory.
 */
function bootstrapFields(config: ServerConfig, isRestart: boolean): LogFields {
  const members = [...config.initialCluster].flatMap(([name, urls]) =>
    texts(urls).map((url) => `${name}=${url}`),
  );
  return {
    'initial-cluster': isRestart ? '' : members.sort().join(','),
    'initial-cluster-state': config.initialClusterState,
    'initial-cluster-token': isRestart ? '' : config.initialClusterToken,
  };
}

/** As in etcd, a number of revisions is formatted like a duration in nanoseconds. */
function compactionFields({ autoCompaction }: ServerConfig): LogFields {
  const retention =
    autoCompaction?.mode === 'revision'
      ? formatGoDuration(autoCompaction.retentionRevisions)
      : formatGoMillis(autoCompaction?.retentionMillis ?? 0);
  return {
    'auto-compaction-mode': autoCompaction?.mode ?? 'periodic',
    'auto-compaction-retention': retention,
    'auto-compaction-interval': retention,
  };
}

/** Returns the settings of the discovery service, without the password. */
function discoveryFields(discovery: ClusterDiscovery | undefined): LogFields {
  const service = discovery?.kind === 'service' ? discovery : undefined;
  return {
    'discovery-token': service?.token ?? '',
    'discovery-endpoints': service?.endpoints.join(',') ?? '',
    'discovery-dial-timeout': formatGoMillis(service?.dialTimeoutMillis ?? 2000),
    'discovery-request-timeout': formatGoMillis(service?.requestTimeoutMillis ?? 5000),
    'discovery-keepalive-time': formatGoMillis(service?.keepAliveMillis ?? 2000),
    'discovery-keepalive-timeout': formatGoMillis(service?.keepAliveTimeoutMillis ?? 6000),
    'discovery-insecure-transport': service?.isInsecure ?? true,
    'discovery-insecure-skip-tls-verify': service?.skipsVerification ?? false,
    'discovery-cert': service?.certFile ?? '',
    'discovery-key': service?.keyFile ?? '',
    'discovery-cacert': service?.caFile ?? '',
    'discovery-user': service?.user ?? '',
  };
}

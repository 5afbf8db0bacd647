import type { Logger } from '../base/logger.js';
import { ETCD_VERSION } from '../base/version.js';
import type { LocalMember } from '../member/local-member.js';
import { formatId } from '../member/membership/member.js';
import type { VersionSource } from '../protocol/net/version-endpoint.js';
import { AlarmType } from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { commandLine } from './config/command-line.js';
import type { ServerConfig } from './config/server-config.js';
import { notCopied } from './follow/follow-errors.js';
import type { HealthSource } from './http/health.js';
import type { HttpHandlerOptions } from './http/http-handler.js';
import { refreshGauges } from './metrics/part-metrics.js';
import { refreshProcessMetrics } from './metrics/process-metrics.js';
import type { ServerMetrics } from './metrics/server-metrics.js';

/** The names that Go's Raft library gives to the roles, indexed by role number. */
const ROLE_NAMES = ['StateFollower', 'StateCandidate', 'StateLeader', 'StatePreCandidate'];

const ALARM_NAMES: ReadonlyMap<AlarmType, string> = new Map([
  [AlarmType.NOSPACE, 'NOSPACE'],
  [AlarmType.CORRUPT, 'CORRUPT'],
]);

/**
 * Returns the versions that a member reports.
 * @param own determines the release that peers are told; clients are told the real one
 */
export function versionSource(
  member: LocalMember,
  own: { readonly release: string } = { release: ETCD_VERSION },
): VersionSource {
  return {
    get serverVersion() {
      return own.release;
    },
    clusterVersion: () => member.cluster.version,
    storageVersion: () => member.storageVersion || undefined,
  };
}

/** Returns the options through which the HTTP endpoints access a member. */
export function httpOptions(
  member: LocalMember,
  metrics: ServerMetrics,
  config: ServerConfig,
  logger: Logger,
  descriptorLimit: number | undefined,
): HttpHandlerOptions {
  return {
    health: healthSource(member, config.follow !== undefined),
    versions: versionSource(member),
    async metrics() {
      refreshGauges(metrics, member);
      await refreshProcessMetrics(metrics.process);
      return metrics.registry.families();
    },
    healthMetrics: metrics.health,
    scrapeMetrics: metrics.scrape,
    logger,
    cors: config.cors,
    hostWhitelist: config.hostWhitelist,
    debugVariables: () => debugVariables(member, descriptorLimit),
  };
}

/**
 * Returns the functions through which the health endpoints access a member.
 * @param follows whether the member runs with `--follow`
 */
function healthSource(member: LocalMember, follows = false): HealthSource {
  return {
    activeAlarms: () =>
      member.alarms.list(AlarmType.NONE).map(({ alarm }) => ALARM_NAMES.get(alarm) ?? 'UNKNOWN'),
    hasLeader: () => member.leaderId !== 0n,
    isLearner: () => member.cluster.self?.isLearner === true,
    async linearizableRead() {
      await member.linearizableRead();
      if (follows && !member.following.hasCopy) throw notCopied();
    },
    async serializableRead() {
      member.store.reader.resolveRevision(0);
    },
  };
}

/** Returns the variables of `/debug/vars` under etcd's names. */
function debugVariables(
  member: LocalMember,
  descriptorLimit: number | undefined,
): Readonly<Record<string, unknown>> {
  const { heapUsed, heapTotal, rss } = process.memoryUsage();
  return {
    cmdline: commandLine(),
    file_descriptor_limit: descriptorLimit ?? 0,
    memstats: { Alloc: heapUsed, Sys: rss, HeapAlloc: heapUsed, HeapSys: heapTotal },
    'raft.status': raftVariables(member),
  };
}

function raftVariables(member: LocalMember) {
  const status = member.raftStatus();
  const progress = [...status.progress].map(([id, { match, next, text }]) => {
    const [state] = text.split(' ');
    return [formatId(id), { match, next, state }];
  });
  return {
    id: formatId(status.id),
    term: status.term,
    vote: formatId(status.vote),
    commit: status.commit,
    lead: formatId(status.lead),
    raftState: ROLE_NAMES[status.role],
    applied: status.applied,
    progress: Object.fromEntries(progress),
    leadtransferee: formatId(status.leadTransferee),
  };
}

import type { Logger } from '../base/logger.js';
import { ETCD_VERSION } from '../base/version.js';
import type { LocalMember } from '../member/local-member.js';
import type { VersionSource } from '../protocol/net/version-endpoint.js';
import type { ServerConfig } from './config/server-config.js';
import { debugVariables } from './debug-variables.js';
import { healthSource } from './health-source.js';
import type { HttpHandlerOptions } from './http/http-handler.js';
import { refreshGauges } from './metrics/part-metrics.js';
import { refreshProcessMetrics } from './metrics/process-metrics.js';
import type { ServerMetrics } from './metrics/server-metrics.js';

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

import type { IncomingMessage } from 'node:http';
import type { PeerContext } from './peer-context.js';
import { REFUSALS } from './peer-errors.js';
import { areCompatible, MIN_CLUSTER_VERSION, parseVersion } from './peer-version.js';

/** Returns the first value of a header, or an empty string if the header is missing. */
export function headerOf(request: IncomingMessage, name: string): string {
  const value = request.headers[name];
  return (Array.isArray(value) ? value[0] : value) ?? '';
}

/**
 * Checks the version and the cluster id in the headers of a peer's request.
 * @returns undefined if both are accepted, else the body of the 412 response
 */
export function refusalOf(context: PeerContext, request: IncomingMessage): string | undefined {
  const { serverVersion, clusterId, localId, logger } = context;
  const remoteVersion = headerOf(request, 'x-server-version');
  const remoteMinCluster = headerOf(request, 'x-min-cluster-version');
  const remoteClusterId = headerOf(request, 'x-etcd-cluster-id');
  const facts = {
    'local-member-id': localId,
    'local-member-cluster-id': clusterId,
    'local-member-server-version': serverVersion,
    'local-member-server-minimum-cluster-version': MIN_CLUSTER_VERSION,
    'remote-peer-server-name': headerOf(request, 'x-server-from'),
    'remote-peer-server-version': remoteVersion,
    'remote-peer-server-minimum-cluster-version': remoteMinCluster,
  };
  const local = parseVersion(serverVersion);
  const remote = parseVersion(remoteVersion);
  const minCluster = parseVersion(remoteMinCluster);
  if (
    local === undefined ||
    remote === undefined ||
    minCluster === undefined ||
    !areCompatible(local, remote, minCluster)
  ) {
    logger.warn('failed version compatibility check', facts);
    return REFUSALS.incompatibleVersion;
  }
  // Like etcd, compare the cluster ids as text.
  if (remoteClusterId === clusterId) return undefined;
  logger.warn('request cluster ID mismatch', {
    ...facts,
    'remote-peer-cluster-id': remoteClusterId,
  });
  return REFUSALS.clusterIdMismatch;
}

/** Parses a member id in hexadecimal; returns undefined if it is invalid. */
export function parseId(text: string): bigint | undefined {
  return /^[0-9a-fA-F]{1,16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}

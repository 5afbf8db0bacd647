import type { RequestOptions } from 'node:https';
import { etcdError } from '../../src/protocol/proto/errors.js';
import type { PeerEndpointSource } from '../../src/server/peers/peer-endpoints.js';

/** Returns the request options for a peer URL without TLS. */
export function plainRequestOptions(peerUrl: string): RequestOptions {
  const { protocol, hostname, port } = new URL(peerUrl);
  return { protocol, hostname, port };
}

/**
 * Creates a fake member for the peer endpoints. `answers` replaces some of its default functions.
 */
export function peerSource(answers: Partial<PeerEndpointSource> = {}): PeerEndpointSource {
  return {
    clusterId: 0xcdf818194e3a8c32n,
    versions: {
      serverVersion: '3.7.1',
      clusterVersion: () => '3.7.0',
      storageVersion: () => '3.7.0',
    },
    members: () => [],
    promote: async () => {
      throw etcdError('MemberNotFound');
    },
    waitApplied: async () => {},
    prolongLease: () => {},
    renewLease: async () => {
      throw etcdError('LeaseNotFound');
    },
    leaseTimeToLive: () => {
      throw etcdError('LeaseNotFound');
    },
    linearizableRead: async () => {},
    isDowngrading: () => false,
    hashKeyValues: async () => ({ revision: 1, currentRevision: 1, compactRevision: 0, hash: 0 }),
    revisionTimes: () => Buffer.alloc(0),
    ...answers,
  };
}

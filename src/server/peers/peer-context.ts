import type { IncomingMessage, OutgoingHttpHeaders } from 'node:http';
import type { Logger } from '../../base/logger.js';
import { memoryLimit } from '../../base/platform/process/memory-limit.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { queueLimits } from '../../base/queue-limits.js';
import { formatId } from '../../member/membership/member.js';
import type { PeerIdentity, PeerReceiver } from '../../member/ports/peer-transport.js';
import { HISTORY_HEADER } from '../../protocol/net/peer-paths.js';
import type { Message } from '../../raft/types.js';
import type { PeerAgents } from './peer-agent.js';
import { IncompatiblePeerError, REFUSALS } from './peer-errors.js';
import type { peerMetrics } from './peer-metrics.js';
import { MIN_CLUSTER_VERSION } from './peer-version.js';

type PeerMetrics = ReturnType<typeof peerMetrics>;

export interface HttpPeerTransportOptions {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: PeerMetrics;
  readonly agents: PeerAgents;
  /**
   * Advertised peer URLs of this member. All requests except probes contain these URLs, so that a
   * peer can reach this member even before it knows the member.
   */
  readonly advertisedPeerUrls: readonly string[];
  /** etcd version of this member, for example `3.7.1`. */
  readonly serverVersion: string;
  /** Time limit for connecting to a peer: 1 s plus an election timeout. */
  readonly dialTimeoutMillis: number;
  /** `--raft-read-timeout`: a stream is closed if it delivers no data for this long. */
  readonly readTimeoutMillis: number;
  /** `--raft-write-timeout`: a stream is closed if it accepts no data for this long. */
  readonly writeTimeoutMillis: number;
  /** Decides on a snapshot message before its database is stored. Default: all are accepted. */
  readonly acceptsSnapshot?: (message: Message) => boolean;
}

/** Dependencies shared by all parts of one member's transport. */
export interface PeerContext extends HttpPeerTransportOptions {
  readonly identity: PeerIdentity;
  readonly receiver: PeerReceiver;
  /** Ids of the member and its cluster in hexadecimal, for headers, labels and log lines. */
  readonly localId: string;
  readonly clusterId: string;
  /** Headers that identify this member. */
  readonly headers: OutgoingHttpHeaders;
  /** Maximum total size of one queue of messages. They share most of their memory with the log. */
  readonly maxQueuedBytes: number;
}

export function createContext(
  options: HttpPeerTransportOptions,
  identity: PeerIdentity,
  receiver: PeerReceiver,
): PeerContext {
  const localId = formatId(identity.memberId);
  const clusterId = formatId(identity.clusterId);
  const headers = {
    'X-Server-From': localId,
    'X-Server-Version': options.serverVersion,
    'X-Min-Cluster-Version': MIN_CLUSTER_VERSION,
    'X-Etcd-Cluster-ID': clusterId,
    'X-PeerURLs': options.advertisedPeerUrls.join(','),
  };
  return {
    ...options,
    maxQueuedBytes: queueLimits(memoryLimit()).peerBytes,
    identity,
    receiver,
    localId,
    clusterId,
    // A member learns parts of the id while it runs.
    get headers() {
      const { history } = identity;
      return history === undefined ? headers : { ...headers, [HISTORY_HEADER]: history.text };
    },
  };
}

/** Takes note of the history in a peer's request or response, and returns whether it is ours. */
export function admitsHistory(
  { identity }: PeerContext,
  peer: bigint,
  { headers }: IncomingMessage,
): boolean {
  const text = headers[HISTORY_HEADER.toLowerCase()];
  return identity.history?.admits(peer, typeof text === 'string' ? text : undefined) ?? true;
}

/**
 * Logs that a peer refused a request because of a different cluster id or an incompatible version.
 */
export function logRefusal(context: PeerContext, peer: string, error: unknown): void {
  if (!(error instanceof IncompatiblePeerError)) return;
  const { logger, localId, clusterId } = context;
  if (error.message === REFUSALS.clusterIdMismatch) {
    logger.warn('request sent was ignored by remote peer due to cluster ID mismatch', {
      'remote-peer-id': peer,
      'remote-peer-cluster-id': error.remoteClusterId,
      'local-member-id': localId,
      'local-member-cluster-id': clusterId,
      error: error.message,
    });
  } else {
    logger.warn('request sent was ignored by remote peer due to server version incompatibility', {
      'local-member-id': localId,
      'remote-peer-id': peer,
      error: error.message,
    });
  }
}

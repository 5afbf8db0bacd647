import type { IncomingMessage, RequestListener, ServerResponse } from 'node:http';
import type { Logger } from '../base/logger.js';
import { ETCD_VERSION } from '../base/version.js';
import type { MembershipAdmin } from '../member/admin/membership-admin.js';
import { digestBesideKeys } from '../member/history/rebuild-check.js';
import type { LocalMember } from '../member/local-member.js';
import type { PeerCalls } from '../member/ports/peer-calls.js';
import type { CreatePeerTransport } from '../member/ports/peer-transport.js';
import type { TimeKeeper } from '../member/times/time-keeper.js';
import { CLUSTER_ID_HEADER, PEER_PATHS } from '../protocol/net/peer-paths.js';
import { reply, replyError, replyNotFound } from '../protocol/net/responses.js';
import type { VersionSource } from '../protocol/net/version-endpoint.js';
import { etcdError } from '../protocol/proto/errors.js';
import type { ListenerTls } from '../protocol/tls/server/tls-acceptor.js';
import type { ServerConfig } from './config/server-config.js';
import type { ServerMetrics } from './metrics/server-metrics.js';
import { HttpPeerCalls } from './peers/http-peer-calls.js';
import { httpPeerTransport, type PeerTransportHolder } from './peers/http-peer-transport.js';
import { memberLocalAddress } from './peers/local-address.js';
import { PeerAgents } from './peers/peer-agent.js';
import {
  createPeerEndpoints,
  type PeerEndpointSource,
  type PeerHandler,
} from './peers/peer-endpoints.js';
import type { ServerPlatform } from './platform.js';
import type { Callers } from './services/callers.js';

/** The time limit for connecting to a peer is an election timeout plus this time, ms. */
const DIAL_MILLIS = 1000;

export interface PeerSideOptions {
  readonly config: ServerConfig;
  readonly platform: Pick<ServerPlatform, 'clock' | 'readConfigFile' | 'connectPeer'>;
  readonly logger: Logger;
  readonly metrics: ServerMetrics;
  /** TLS settings of the peer listeners; undefined if they have no certificate. */
  readonly tls: ListenerTls | undefined;
}

/** The parts of a member that serve requests from peers. */
export interface ServedMember {
  readonly member: LocalMember;
  readonly membership: MembershipAdmin;
  readonly versions: VersionSource;
  readonly times: TimeKeeper;
  /** Authenticates the user of a request that a peer forwards. */
  readonly callers: Callers;
}

/** Connects to peers and serves their requests. */
export class PeerSide {
  readonly calls: PeerCalls;
  /**
   * Whether a member that does not run yet tells its peers that it has no data: its member list is
   * empty, and its cluster id is 0.
   */
  saysItHasNoData = false;
  /** Decides on a peer's snapshot by its v2 store, before anything of it is stored. */
  acceptsSnapshot: (store: Uint8Array, localId: bigint) => boolean = () => true;
  readonly #options: PeerSideOptions;
  readonly #agents: PeerAgents;
  readonly #transport: PeerTransportHolder;
  #endpoints: PeerHandler | undefined;
  #clusterId: bigint | undefined;

  /** @throws Error `unexpected TLS cipher suite "X"` */
  constructor(options: PeerSideOptions) {
    this.#options = options;
    const { config, platform, logger, metrics, tls } = options;
    const { clock } = platform;
    const dialTimeoutMillis = DIAL_MILLIS + config.electionMillis;
    this.#agents = new PeerAgents({
      clock,
      dialTimeoutMillis,
      connect: platform.connectPeer,
      localAddress: config.features.SetMemberLocalAddr
        ? memberLocalAddress(config.advertisePeerUrls, logger)
        : undefined,
      tls: {
        config: config.peerTls,
        listenerPair: tls?.source,
        readFile: platform.readConfigFile,
        ...serverName(config),
      },
    });
    this.calls = new HttpPeerCalls({
      clock,
      requestOptions: this.#agents.requestOptions,
      clusterId: () => this.#clusterId,
    });
    this.#transport = httpPeerTransport({
      clock,
      logger,
      metrics: metrics.peers,
      agents: this.#agents,
      advertisedPeerUrls: config.advertisePeerUrls.map(({ text }) => text),
      serverVersion: ETCD_VERSION,
      dialTimeoutMillis,
      readTimeoutMillis: config.raftReadTimeoutMillis,
      writeTimeoutMillis: config.raftWriteTimeoutMillis,
      acceptsSnapshot: ({ snapshot, to }) => !snapshot || this.acceptsSnapshot(snapshot.data, to),
    });
  }

  readonly createTransport: CreatePeerTransport = (identity, receiver) => {
    this.#clusterId = identity.clusterId;
    return this.#transport.createTransport(identity, receiver);
  };

  /** Handles all requests on the peer listeners. */
  readonly handle: RequestListener = (request: IncomingMessage, response: ServerResponse) => {
    if (this.#transport.handle(request, response)) return;
    if (this.#endpoints !== undefined) {
      if (!this.#endpoints(request, response)) replyNotFound(response);
    } else if (this.saysItHasNoData && request.url === PEER_PATHS.members) {
      reply(response, 200, '[]\n', {
        'Content-Type': 'application/json',
        [CLUSTER_ID_HEADER]: '0',
      });
    } else {
      replyError(response, 503, 'the member is not running');
    }
  };

  /** Starts to serve requests from peers. Before this call they are refused with status 503. */
  serve(served: ServedMember): void {
    const { platform, logger } = this.#options;
    this.#endpoints = createPeerEndpoints({
      source: endpointSource(served),
      clock: platform.clock,
      logger,
    });
  }

  async close(): Promise<void> {
    await this.calls.close();
    this.#agents.close();
  }
}

/**
 * If members are found through DNS, their certificates may contain only the domain name, so the
 * certificates are verified against that name.
 */
function serverName({ discovery, peerTls }: ServerConfig): { readonly serverName?: string } {
  return discovery?.kind === 'dns' && peerTls.trustedCaFile === ''
    ? { serverName: discovery.domain }
    : {};
}

function endpointSource({
  member,
  membership,
  versions,
  times,
  callers,
}: ServedMember): PeerEndpointSource {
  return {
    clusterId: member.cluster.id,
    versions,
    members: () => member.cluster.members(),
    async promote(id, authorization) {
      const { signal } = new AbortController();
      await callers.adminWithToken(authorization, signal);
      return membership.promote(id, authorization, signal);
    },
    waitApplied: (timeoutMillis, renewed) =>
      renewed === undefined
        ? member.whenApplied(timeoutMillis)
        : member.leases.whenCurrent(renewed, timeoutMillis),
    prolongLease: (id) => member.lessor.prolong(id),
    renewLease: (id, signal) => member.leases.renewHere(id, signal),
    leaseTimeToLive(id, wantsKeys) {
      if (!member.lessor.isPrimary) throw etcdError('NotPrimaryLessor');
      const time = member.leases.timeToLiveHere(id, wantsKeys);
      if (time === undefined) throw etcdError('LeaseNotFound');
      return { id, ...time, keys: [...time.keys] };
    },
    linearizableRead: () => member.linearizableRead(),
    isDowngrading: () => member.cluster.downgradeTarget !== undefined,
    hashKeyValues: async (revision) => ({
      ...(await member.store.hashKeyValues(revision)),
      besideKeys: digestBesideKeys(member),
    }),
    revisionTimes: (afterRevision) => times.page(afterRevision).spans,
  };
}

import type { IncomingMessage, ServerResponse } from 'node:http';
import { formatId } from '../../member/membership/member.js';
import type {
  CreatePeerTransport,
  PeerIdentity,
  PeerReceiver,
  PeerTransport,
  SnapshotDatabase,
} from '../../member/ports/peer-transport.js';
import { replyError } from '../../protocol/net/responses.js';
import { parseMemberUrl } from '../../protocol/net/urls.js';
import type { Message } from '../../raft/types.js';
import { Delivery } from './delivery.js';
import { Peer, Remote } from './peer.js';
import { createContext, type HttpPeerTransportOptions, type PeerContext } from './peer-context.js';
import { RaftEndpoints } from './raft-endpoints.js';

/**
 * Maximum number of remotes: peers that are not in the local member list. Messages to further
 * remotes are dropped.
 */
const MAX_REMOTES = 128;

/**
 * Implements etcd's peer protocol. It uses two streams in each direction, one POST request per
 * message as long as no stream is open, and separate requests for snapshots. etcd:
 * server/etcdserver/api/rafthttp
 */
export class HttpPeerTransport implements PeerTransport {
  readonly #context: PeerContext;
  readonly #delivery: Delivery;
  readonly #endpoints: RaftEndpoints;
  readonly #peers = new Map<bigint, Peer>();
  readonly #remotes = new Map<bigint, Remote>();
  /** Peers for which messages were queued since the last flush. */
  readonly #unflushed = new Set<Peer>();
  #state: 'new' | 'running' | 'stopped' = 'new';

  constructor(options: HttpPeerTransportOptions, identity: PeerIdentity, receiver: PeerReceiver) {
    const logger = options.logger.at('peers/http-peer-transport.ts');
    this.#context = createContext({ ...options, logger }, identity, receiver);
    this.#delivery = new Delivery(this.#context);
    this.#endpoints = new RaftEndpoints(this.#context, this.#delivery, {
      peer: (id) => this.#peers.get(id),
      addRemote: (id, urls) => this.addRemote(id, urls),
      isKnown: (id) => this.#peers.has(id) || this.#remotes.has(id),
    });
    const { metrics, localId } = this.#context;
    metrics.known.with(localId, localId).set(1);
  }

  start(): void {
    if (this.#state !== 'new') return;
    this.#state = 'running';
    for (const peer of this.#peers.values()) peer.start();
  }

  /** Serves `/raft` and the paths below it. Returns false for other paths. */
  handle(request: IncomingMessage, response: ServerResponse): boolean {
    if (this.#state === 'running') return this.#endpoints.handle(request, response);
    if (!RaftEndpoints.isMine(request)) return false;
    replyError(response, 503, 'the member is not running');
    return true;
  }

  send(messages: readonly Message[]): void {
    if (this.#state === 'stopped') return;
    for (const message of messages) {
      if (this.#refuses(message.to)) continue;
      const peer = this.#peers.get(message.to);
      if (peer === undefined) {
        this.#sendToStranger(message);
      } else {
        peer.send(message);
        this.#unflushed.add(peer);
      }
    }
    for (const peer of this.#unflushed) peer.flush();
    this.#unflushed.clear();
  }

  sendSnapshot(message: Message, database: SnapshotDatabase): void {
    const peer = this.#peers.get(message.to);
    if (peer !== undefined && this.#state !== 'stopped' && !this.#refuses(message.to)) {
      peer.sendSnapshot(message, database);
      return;
    }
    database.close();
    this.#context.receiver.reportSnapshot(message.to, false);
  }

  async acceptsCopy(id: bigint): Promise<boolean> {
    return this.#peers.get(id)?.acceptsCopy() ?? false;
  }

  announceHistory(): void {
    if (this.#state !== 'running') return;
    for (const peer of this.#peers.values()) peer.announceHistory();
  }

  addPeer(id: bigint, peerUrls: readonly string[]): void {
    if (this.#state === 'stopped' || this.#peers.has(id)) return;
    const urls = this.#usableUrls(id, peerUrls);
    if (urls.length === 0) return;
    this.#remotes.get(id)?.stop();
    this.#remotes.delete(id);
    const { metrics, logger, localId } = this.#context;
    const peer = new Peer(this.#context, id, urls, this.#delivery);
    this.#peers.set(id, peer);
    metrics.known.with(localId, formatId(id)).set(1);
    if (this.#state === 'running') peer.start();
    logger.info('added remote peer', {
      'local-member-id': localId,
      'remote-peer-id': formatId(id),
      'remote-peer-urls': peerUrls,
    });
  }

  addRemote(id: bigint, peerUrls: readonly string[]): void {
    if (this.#state === 'stopped' || id === this.#context.identity.memberId) return;
    if (this.#peers.has(id) || this.#remotes.has(id)) return;
    const urls = this.#usableUrls(id, peerUrls);
    if (urls.length === 0) return;
    const { logger, localId } = this.#context;
    const facts = { 'local-member-id': localId, 'remote-peer-id': formatId(id) };
    if (this.#remotes.size >= MAX_REMOTES) {
      logger.warn('ignored new remote peer: there are too many', facts);
      return;
    }
    this.#remotes.set(id, new Remote(this.#context, id, urls));
    logger.info('added new remote peer', { ...facts, 'remote-peer-urls': peerUrls });
  }

  updatePeer(id: bigint, peerUrls: readonly string[]): void {
    const peer = this.#peers.get(id);
    const urls = this.#usableUrls(id, peerUrls);
    if (peer === undefined || urls.length === 0) return;
    peer.update(urls);
    const { logger, localId } = this.#context;
    logger.info('updated remote peer', {
      'local-member-id': localId,
      'updated-remote-peer-id': formatId(id),
      'updated-remote-peer-urls': peerUrls,
    });
  }

  removePeer(id: bigint): void {
    this.#remotes.get(id)?.stop();
    this.#remotes.delete(id);
    const peer = this.#peers.get(id);
    if (peer === undefined) return;
    this.#peers.delete(id);
    peer.stop();
    const { metrics, logger, localId } = this.#context;
    metrics.known.with(localId, formatId(id)).set(0);
    logger.info('removed remote peer', {
      'local-member-id': localId,
      'removed-remote-peer-id': formatId(id),
    });
  }

  removeAllPeers(): void {
    for (const id of [...this.#peers.keys()]) this.removePeer(id);
  }

  activeSince(id: bigint): number | undefined {
    return this.#peers.get(id)?.status.activeSince;
  }

  stop(): Promise<void> {
    if (this.#state !== 'stopped') {
      this.#state = 'stopped';
      for (const remote of this.#remotes.values()) remote.stop();
      for (const peer of this.#peers.values()) peer.stop();
      this.#remotes.clear();
      this.#peers.clear();
    }
    return this.#endpoints.stop();
  }

  #refuses(id: bigint): boolean {
    return this.#context.identity.history?.refuses(id) === true;
  }

  #sendToStranger(message: Message): void {
    const remote = this.#remotes.get(message.to);
    if (remote !== undefined) {
      remote.send(message);
      return;
    }
    this.#context.logger.debug('ignored message send request; unknown remote peer target', {
      type: message.type,
      'unknown-target-peer-id': formatId(message.to),
    });
  }

  #usableUrls(id: bigint, urls: readonly string[]): string[] {
    return urls.flatMap((url) => {
      try {
        return [parseMemberUrl(url).text];
      } catch (error) {
        this.#context.logger.warn('ignored a malformed URL of a remote peer', {
          'remote-peer-id': formatId(id),
          url,
          error: String(error),
        });
        return [];
      }
    });
  }
}

/**
 * Allows listeners to be created before the member and its transport. Until there is a transport,
 * `handle` refuses requests.
 */
export interface PeerTransportHolder {
  readonly createTransport: CreatePeerTransport;
  /** Serves `/raft` and the paths below it. Returns false for other paths. */
  handle(request: IncomingMessage, response: ServerResponse): boolean;
}

/** Returns the factory for the transport and the handler for the peer listeners. */
export function httpPeerTransport(options: HttpPeerTransportOptions): PeerTransportHolder {
  let transport: HttpPeerTransport | undefined;
  return {
    createTransport(identity, receiver) {
      transport = new HttpPeerTransport(options, identity, receiver);
      return transport;
    },
    handle(request, response) {
      if (transport !== undefined) return transport.handle(request, response);
      if (!RaftEndpoints.isMine(request)) return false;
      replyError(response, 503, 'the member is not running');
      return true;
    },
  };
}

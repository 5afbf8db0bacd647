import type { IncomingMessage, ServerResponse } from 'node:http';
import { formatId } from '../../member/membership/member.js';
import { remoteAddressOf } from '../../protocol/net/address.js';
import { HISTORY_HEADER, HISTORY_PATH, SNAPSHOT_PATHS } from '../../protocol/net/peer-paths.js';
import {
  allowOnly,
  allowOnlyGet,
  reply,
  replyError,
  replyNotFound,
} from '../../protocol/net/responses.js';
import { DecodeError } from '../../protocol/proto/decode-error.js';
import type { Message } from '../../raft/types.js';
import type { DatabaseFormat } from '../../storage/snap/snapshot-file.js';
import { bodyChunks } from './body-chunks.js';
import type { Delivery } from './delivery.js';
import { decodeMessage } from './message-codec.js';
import type { Peer } from './peer.js';
import { admitsHistory, type PeerContext } from './peer-context.js';
import { REFUSALS } from './peer-errors.js';
import { areCompatible, MIN_CLUSTER_VERSION, parseVersion } from './peer-version.js';
import { answerPosted } from './posted-answers.js';
import { SnapshotReceiver } from './snapshot-receiver.js';
import { STREAM_KINDS } from './stream-codec.js';

const ROOT = '/raft';
const STREAM_PREFIX = '/raft/stream/';
/**
 * Maximum size of a posted message, in bytes. Raft's messages stay at about 1 MiB or less, unless a
 * single entry is larger.
 */
const MAX_POSTED_BYTES = 512 * 1024 * 1024;

/** The peers that the transport knows. */
export interface PeerRegistry {
  peer(id: bigint): Peer | undefined;
  addRemote(id: bigint, urls: readonly string[]): void;
  /** Whether the id belongs to a peer or a remote. */
  isKnown(id: bigint): boolean;
}

/** Serves the transport's HTTP paths: streams, messages, snapshots and probes. */
export class RaftEndpoints {
  readonly #context: PeerContext;
  readonly #delivery: Delivery;
  readonly #registry: PeerRegistry;
  readonly #snapshots: SnapshotReceiver;
  /** Maps each request in progress to a promise that resolves when the request has been handled. */
  readonly #open = new Map<IncomingMessage, Promise<void>>();

  constructor(context: PeerContext, delivery: Delivery, registry: PeerRegistry) {
    this.#context = context;
    this.#delivery = delivery;
    this.#registry = registry;
    this.#snapshots = new SnapshotReceiver(context, delivery);
  }

  /** Whether the path of a request belongs to the transport. */
  static isMine(request: IncomingMessage): boolean {
    const path = pathOf(request);
    return path === ROOT || path.startsWith(`${ROOT}/`);
  }

  handle(request: IncomingMessage, response: ServerResponse): boolean {
    if (!RaftEndpoints.isMine(request)) return false;
    const path = pathOf(request);
    if (path === ROOT) this.#run(request, response, this.#post(request, response));
    else if (path === SNAPSHOT_PATHS.bbolt)
      this.#run(request, response, this.#snapshot(request, response, 'bbolt'));
    else if (path === SNAPSHOT_PATHS.lmdb) this.#copy(request, response);
    else if (path === HISTORY_PATH) this.#historyNotice(request, response);
    else if (path === '/raft/probing') this.#probing(response);
    else if (path.startsWith(STREAM_PREFIX)) this.#stream(request, response, path);
    else replyNotFound(response);
    return true;
  }

  /** Cancels requests that are still arriving; resolves when all handlers have finished. */
  async stop(): Promise<void> {
    for (const request of this.#open.keys()) {
      if (!request.complete) request.destroy(new Error('stopping'));
    }
    await Promise.all(this.#open.values());
  }

  #run(request: IncomingMessage, response: ServerResponse, work: Promise<void>): void {
    const done = work
      .catch((error: unknown) => {
        this.#context.logger.warn('failed to process Raft message', {
          'local-member-id': this.#context.localId,
          error: String(error),
        });
        response.destroy();
      })
      .then(() => {
        this.#open.delete(request);
      });
    this.#open.set(request, done);
  }

  /** Admitting the request takes note of the id in its header. */
  #historyNotice(request: IncomingMessage, response: ServerResponse): void {
    if (this.#admit(request, response)) response.writeHead(204).end();
  }

  #probing(response: ServerResponse): void {
    const now = new Date(this.#context.clock.wallMillis()).toISOString();
    // etcd sends this JSON as plain text, because that is the content type that Go detects.
    reply(response, 200, `{"OK":true,"Now":"${now}"}\n`, {
      'Content-Type': 'text/plain; charset=utf-8',
    });
  }

  #stream(request: IncomingMessage, response: ServerResponse, path: string): void {
    const { serverVersion, clusterId, identity } = this.#context;
    if (!allowOnlyGet(request.method, response)) return;
    // etcd assumes version 2.0 for a response without this header.
    response.setHeader('X-Server-Version', serverVersion);
    response.setHeader('X-Etcd-Cluster-ID', clusterId);
    const refusal = refusalOf(this.#context, request);
    if (refusal !== undefined) {
      replyError(response, 412, refusal);
      return;
    }
    const slash = path.lastIndexOf('/');
    const kind = STREAM_KINDS.find((name) => STREAM_PREFIX + name === path.slice(0, slash));
    if (kind === undefined) {
      replyError(response, 404, 'invalid path');
      return;
    }
    const from = parseId(path.slice(slash + 1));
    if (from === undefined) {
      replyError(response, 404, 'invalid from');
      return;
    }
    if (identity.history !== undefined) response.setHeader(HISTORY_HEADER, identity.history.text);
    if (!this.#admitHistory(from, request, response)) return;
    const peer = this.#peerFor(from, request, response);
    if (peer === undefined) return;
    response.writeHead(200);
    response.flushHeaders();
    peer.attach(kind, response);
  }

  /**
   * Returns the peer that requested a stream. If the request is refused, sends the response and
   * returns undefined.
   */
  #peerFor(from: bigint, request: IncomingMessage, response: ServerResponse): Peer | undefined {
    const { logger, receiver, localId, clusterId } = this.#context;
    const facts = {
      'local-member-id': localId,
      'remote-peer-id-stream-handler': localId,
      'remote-peer-id-from': formatId(from),
    };
    if (receiver.isRemoved(from)) {
      logger.warn('rejected stream from remote peer because it was removed', facts);
      replyError(response, 410, 'removed member');
      return undefined;
    }
    const peer = this.#registry.peer(from);
    if (peer === undefined) {
      this.#addRemote(from, request);
      logger.warn('failed to find remote peer in cluster', { ...facts, 'cluster-id': clusterId });
      replyError(response, 404, 'error sender not found');
      return undefined;
    }
    const to = headerOf(request, 'x-raft-to');
    if (to !== localId) {
      logger.warn('ignored streaming request; ID mismatch', {
        ...facts,
        'remote-peer-id-header': to,
        'cluster-id': clusterId,
      });
      replyError(response, 412, 'to field mismatch');
      return undefined;
    }
    return peer;
  }

  /**
   * Checks the headers of a POST request. If the request is refused, sends the response and returns
   * false.
   */
  #admit(request: IncomingMessage, response: ServerResponse): boolean {
    if (!allowOnly('POST', request.method, response)) return false;
    response.setHeader('X-Etcd-Cluster-ID', this.#context.clusterId);
    const refusal = refusalOf(this.#context, request);
    if (refusal !== undefined) {
      replyError(response, 412, refusal);
      return false;
    }
    const from = parseId(headerOf(request, 'x-server-from'));
    if (from === undefined) return true;
    if (!this.#admitHistory(from, request, response)) return false;
    this.#addRemote(from, request);
    return true;
  }

  /** If the peer belongs to another history, sends the response and returns false. */
  #admitHistory(from: bigint, request: IncomingMessage, response: ServerResponse): boolean {
    if (admitsHistory(this.#context, from, request)) return true;
    replyError(response, 412, REFUSALS.otherHistory);
    return false;
  }

  #addRemote(from: bigint, request: IncomingMessage): void {
    const urls = headerOf(request, 'x-peerurls');
    if (urls !== '') this.#registry.addRemote(from, urls.split(','));
  }

  /** Returns the sender of a request, as a label for metrics. */
  #senderOf(request: IncomingMessage): string {
    const from = parseId(headerOf(request, 'x-server-from'));
    if (from !== undefined && this.#registry.isKnown(from)) return formatId(from);
    return remoteAddressOf(request.socket).replace(/:\d+$/, '');
  }

  async #post(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!this.#admit(request, response)) return;
    const message = await this.#readMessage(request, response);
    if (message === undefined) return;
    answerPosted(response, this.#delivery.deliver(message));
  }

  /** Reads a posted message. If it is invalid, answers the request and returns undefined. */
  async #readMessage(
    request: IncomingMessage,
    response: ServerResponse,
  ): Promise<Message | undefined> {
    const { logger, metrics, localId } = this.#context;
    const sender = this.#senderOf(request);
    try {
      const body = await readWhole(this.#context, request);
      metrics.receivedBytes.with(sender).inc(body.length);
      return decodeMessage(body);
    } catch (error) {
      const isGarbled = error instanceof DecodeError;
      logger.warn(isGarbled ? 'failed to unmarshal Raft message' : 'failed to read Raft message', {
        'local-member-id': localId,
        error: String(error),
      });
      metrics.receivedFailures.with(sender).inc();
      response.setHeader('Connection', 'close');
      replyError(response, 400, `error ${isGarbled ? 'unmarshalling' : 'reading'} raft message`);
      return undefined;
    }
  }

  #copy(request: IncomingMessage, response: ServerResponse): void {
    if (this.#context.receiver.saveSnapshotCopy === undefined) replyNotFound(response);
    else if (request.method === 'GET') response.writeHead(204).end();
    else this.#run(request, response, this.#snapshot(request, response, 'lmdb'));
  }

  async #snapshot(
    request: IncomingMessage,
    response: ServerResponse,
    format: DatabaseFormat,
  ): Promise<void> {
    if (!this.#admit(request, response)) {
      this.#snapshots.countStranger();
      return;
    }
    await this.#snapshots.receive(request, response, this.#senderOf(request), format);
  }
}

function pathOf(request: IncomingMessage): string {
  const [path = ''] = (request.url ?? '').split('?', 1);
  return path;
}

/** @throws Error if the body is truncated or too long */
async function readWhole(context: PeerContext, request: IncomingMessage): Promise<Buffer> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of bodyChunks(context, request)) {
    bytes += chunk.length;
    if (bytes > MAX_POSTED_BYTES) throw new Error('body too long');
    chunks.push(chunk);
  }
  return chunks.length === 1 && chunks[0] !== undefined ? chunks[0] : Buffer.concat(chunks, bytes);
}

/** Returns the first value of a header, or an empty string if the header is missing. */
function headerOf(request: IncomingMessage, name: string): string {
  const value = request.headers[name];
  return (Array.isArray(value) ? value[0] : value) ?? '';
}

/**
 * Checks the version and the cluster id in the headers of a peer's request.
 * @returns undefined if both are accepted, else the body of the 412 response
 */
function refusalOf(context: PeerContext, request: IncomingMessage): string | undefined {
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
function parseId(text: string): bigint | undefined {
  return /^[0-9a-fA-F]{1,16}$/.test(text) ? BigInt(`0x${text}`) : undefined;
}

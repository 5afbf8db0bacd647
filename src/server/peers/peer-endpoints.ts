import type { IncomingMessage, ServerResponse } from 'node:http';
import { errorMessage } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { encodeMembers, formatId, type Member } from '../../member/membership/member.js';
import {
  BESIDE_KEYS_HEADER,
  CLUSTER_ID_HEADER,
  PEER_PATHS,
  PEER_TEXTS,
} from '../../protocol/net/peer-paths.js';
import {
  allowOnly,
  allowOnlyGet,
  reply,
  replyError,
  replyText,
} from '../../protocol/net/responses.js';
import { serveVersion, type VersionSource } from '../../protocol/net/version-endpoint.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import { type LeaseSource, renewal, serveLease, timeToLive } from './lease-endpoints.js';
import { readBody } from './request-body.js';

/** The member functions that peers call. */
export interface PeerEndpointSource extends LeaseSource {
  readonly clusterId: bigint;
  readonly versions: VersionSource;
  /** Returns the members that this member knows, sorted by id. */
  members(): readonly Member[];
  /**
   * Promotes a learner on this member. The request is not forwarded.
   * @param authorization the caller's token, if there is one
   * @throws EtcdError MemberNotFound, MemberNotLearner, LearnerNotReady, and others
   */
  promote(id: bigint, authorization: string | undefined): Promise<readonly Member[]>;
  /** @throws EtcdError LeaderChanged, Timeout, RequestTooManyRequests, Stopped */
  linearizableRead(): Promise<void>;
  /** Whether a downgrade of the cluster is in progress. */
  isDowngrading(): boolean;
  /**
   * @param revision the revision to hash, or 0 for the current one
   * @throws EtcdError Compacted, FutureRev
   */
  hashKeyValues(revision: number): Promise<{
    readonly revision: number;
    readonly currentRevision: number;
    readonly compactRevision: number;
    readonly hash: number;
    /** See `digestBesideKeys`. */
    readonly besideKeys?: string;
  }>;
  /** Returns the first spans of the record of times after a revision, encoded. */
  revisionTimes(afterRevision: number): Buffer;
}

/** Handles a request. Returns false if the path is not served here. */
export type PeerHandler = (request: IncomingMessage, response: ServerResponse) => boolean;

export interface PeerEndpointsOptions {
  readonly source: PeerEndpointSource;
  readonly clock: Pick<Clock, 'setTimer'>;
  readonly logger: Logger;
}

type Endpoint = (
  options: PeerEndpointsOptions,
  request: IncomingMessage,
  response: ServerResponse,
) => Promise<void> | void;

const ENDPOINTS: ReadonlyMap<string, Endpoint> = new Map<string, Endpoint>([
  [PEER_PATHS.members, serveMembers],
  [PEER_PATHS.version, ({ source }, ...exchange) => serveVersion(source.versions, ...exchange)],
  [
    PEER_PATHS.leases,
    (options, ...exchange) => serveLease(options, renewal(options.source), ...exchange),
  ],
  [
    PEER_PATHS.leasesInternal,
    (options, ...exchange) => serveLease(options, timeToLive(options.source), ...exchange),
  ],
  [PEER_PATHS.downgradeEnabled, serveDowngrade],
  [PEER_PATHS.hashKeyValues, serveHash],
  [PEER_PATHS.revisionTimes, serveTimes],
]);

/**
 * Serves the peer requests that are not part of Raft: members, promotion, version, leases,
 * downgrade, hashes and times.
 */
export function createPeerEndpoints(options: PeerEndpointsOptions): PeerHandler {
  return (request, response) => {
    const path = pathOf(request);
    const endpoint = path.startsWith(PEER_PATHS.promote) ? servePromotion : ENDPOINTS.get(path);
    if (endpoint === undefined) return false;
    const serve = async (): Promise<void> => endpoint(options, request, response);
    serve().catch((error: unknown) => {
      options.logger.warn('failed to answer a peer', { path, error: errorMessage(error) });
      if (response.headersSent) response.destroy();
      else replyJson(response, 500, '{"message":"Internal Server Error"}');
    });
    return true;
  };
}

function pathOf(request: IncomingMessage): string {
  return request.url?.split('?', 1)[0] ?? '';
}

function serveMembers(
  { source }: PeerEndpointsOptions,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  if (!allowOnlyGet(request.method, response)) return;
  addClusterId(source, response);
  replyJson(response, 200, `${encodeMembers(source.members())}\n`);
}

async function servePromotion(
  { source }: PeerEndpointsOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (!allowOnly('POST', request.method, response)) return;
  addClusterId(source, response);
  const text = pathOf(request).slice(PEER_PATHS.promote.length);
  const id = parseId(text);
  if (id === undefined) {
    replyError(response, 404, `member ${text} not found in cluster`);
    return;
  }
  try {
    const members = await source.promote(id, request.headers.authorization);
    replyJson(response, 200, `${encodeMembers(members)}\n`);
  } catch (error) {
    if (isEtcdError(error, 'MemberNotFound')) {
      replyError(response, 404, PEER_TEXTS.memberNotFound);
    } else if (isEtcdError(error, 'MemberNotLearner')) {
      replyError(response, 412, PEER_TEXTS.memberNotLearner);
    } else if (isEtcdError(error, 'LearnerNotReady')) {
      replyError(response, 412, PEER_TEXTS.learnerNotReady);
    } else {
      throw error;
    }
  }
}

async function serveDowngrade(
  { source }: PeerEndpointsOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (!allowOnlyGet(request.method, response)) return;
  addClusterId(source, response);
  try {
    await source.linearizableRead();
  } catch (error) {
    replyError(response, 500, `failed linearized read: ${errorMessage(error)}`);
    return;
  }
  // Send no newline: etcd would not accept the response.
  replyText(response, 200, String(source.isDowngrading()));
}

async function serveHash(
  { source, clock }: PeerEndpointsOptions,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (!allowOnlyGet(request.method, response)) return;
  const asked = request.headers[CLUSTER_ID_HEADER.toLowerCase()];
  if (asked !== undefined && asked !== '' && asked !== formatId(source.clusterId)) {
    replyError(response, 412, PEER_TEXTS.clusterIdMismatch);
    return;
  }
  // etcd sends this GET with a body.
  const body = await readBody(clock, request, response);
  if (body === undefined) return;
  const revision = parseRevision(body.toString());
  if (revision === undefined) {
    replyError(response, 400, 'error unmarshalling request');
    return;
  }
  try {
    const result = await source.hashKeyValues(revision);
    addClusterId(source, response);
    if (result.besideKeys !== undefined) response.setHeader(BESIDE_KEYS_HEADER, result.besideKeys);
    replyJson(response, 200, hashAnswer(result));
  } catch (error) {
    if (isEtcdError(error, 'Compacted')) replyError(response, 400, PEER_TEXTS.compacted);
    else if (isEtcdError(error, 'FutureRev')) replyError(response, 400, PEER_TEXTS.futureRevision);
    else replyError(response, 400, errorMessage(error));
  }
}

function serveTimes(
  { source }: PeerEndpointsOptions,
  request: IncomingMessage,
  response: ServerResponse,
): void {
  if (!allowOnlyGet(request.method, response)) return;
  addClusterId(source, response);
  const after = /\?after=(\d{1,15})$/.exec(request.url ?? '')?.[1];
  if (after === undefined) replyError(response, 400, 'the query must be after=REVISION');
  else response.end(source.revisionTimes(Number(after)));
}

type Hash = Awaited<ReturnType<PeerEndpointSource['hashKeyValues']>>;

/** Encodes a hash response. Omits fields that are 0, as Go does. */
function hashAnswer({ currentRevision, hash, compactRevision, revision }: Hash): string {
  return JSON.stringify({
    header: { revision: currentRevision || undefined },
    hash: hash || undefined,
    compact_revision: compactRevision || undefined,
    hash_revision: revision || undefined,
  });
}

/** Parses the revision in a hash request; returns undefined if the body is invalid. */
function parseRevision(text: string): number | undefined {
  try {
    const question: unknown = JSON.parse(text);
    if (question === null) return 0;
    if (typeof question !== 'object' || Array.isArray(question)) return undefined;
    const { revision = 0 } = question as { readonly revision?: unknown };
    if (revision === null) return 0;
    return Number.isSafeInteger(revision) ? Number(revision) : undefined;
  } catch {
    return undefined;
  }
}

const MAX_ID = 2n ** 64n - 1n;

function parseId(text: string): bigint | undefined {
  if (!/^\d+$/.test(text)) return undefined;
  const id = BigInt(text);
  return id > MAX_ID ? undefined : id;
}

function addClusterId(source: PeerEndpointSource, response: ServerResponse): void {
  response.setHeader(CLUSTER_ID_HEADER, formatId(source.clusterId));
}

function replyJson(response: ServerResponse, status: number, body: string): void {
  reply(response, status, body, { 'Content-Type': 'application/json' });
}

import type { IncomingMessage, ServerResponse } from 'node:http';
import { errorMessage } from '../../base/errors.js';
import type { Clock } from '../../base/platform/time/clock.js';
import type { LeaseTimeToLive } from '../../member/ports/peer-calls.js';
import { PEER_TEXTS } from '../../protocol/net/peer-paths.js';
import { reply, replyError } from '../../protocol/net/responses.js';
import { isEtcdError } from '../../protocol/proto/errors.js';
import {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseTimeToLiveResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import {
  LeaseInternalRequest,
  LeaseInternalResponse,
} from '../../protocol/proto/gen/leasepb/lease.js';
import { readBody } from './request-body.js';

/** Maximum time that a request waits until all committed entries are applied, in ms. */
const APPLY_TIMEOUT_MILLIS = 1000;

/** The lease functions that followers call on the leader. */
export interface LeaseSource {
  /**
   * Resolves when this member has applied all entries that were committed at the time of the call.
   * @param renewed a lease that is to be renewed; only the entries about it are then awaited
   * @throws EtcdError TimeoutWaitAppliedIndex
   */
  waitApplied(timeoutMillis: number, renewed?: bigint): Promise<void>;
  /** Keeps a lease from expiring while its renewal waits. */
  prolongLease(id: bigint): void;
  /**
   * Renews a lease on this member. The request is not forwarded.
   * @param signal aborted when the response is no longer needed
   * @returns the TTL, in seconds
   * @throws EtcdError LeaseNotFound, NotPrimaryLessor
   */
  renewLease(id: bigint, signal: AbortSignal): Promise<number>;
  /**
   * Returns the remaining time of a lease on this member. The request is not forwarded.
   * @throws EtcdError LeaseNotFound, NotPrimaryLessor
   */
  leaseTimeToLive(id: bigint, wantsKeys: boolean): LeaseTimeToLive;
}

/** One kind of lease request. */
interface LeaseQuestion {
  /**
   * Decodes the body and returns the function that handles the request.
   * @throws Error if the body is invalid
   */
  readonly decode: (body: Buffer) => (signal: AbortSignal) => Promise<Uint8Array>;
  /** Default HTTP status for errors. */
  readonly refusalStatus: number;
}

/** Describes the requests to `/leases`: lease renewals. */
export function renewal(source: LeaseSource): LeaseQuestion {
  return {
    refusalStatus: 400,
    decode(body) {
      const { ID } = LeaseKeepAliveRequest.decode(body);
      source.prolongLease(ID);
      return async (signal) => {
        await source.waitApplied(APPLY_TIMEOUT_MILLIS, ID);
        const TTL = await source.renewLease(ID, signal);
        return LeaseKeepAliveResponse.encode({ header: undefined, ID, TTL }).finish();
      };
    },
  };
}

/** Describes the requests to `/leases/internal`: the remaining time and the keys of a lease. */
export function timeToLive(source: LeaseSource): LeaseQuestion {
  return {
    refusalStatus: 500,
    decode(body) {
      const { LeaseTimeToLiveRequest: question } = LeaseInternalRequest.decode(body);
      // An empty message means lease 0, which never exists.
      const { ID, keys } = question ?? { ID: 0n, keys: false };
      return async () => {
        await source.waitApplied(APPLY_TIMEOUT_MILLIS);
        return LeaseInternalResponse.encode(answerOf(source, ID, keys)).finish();
      };
    },
  };
}

function answerOf(source: LeaseSource, ID: bigint, wantsKeys: boolean): LeaseInternalResponse {
  const { ttlSeconds, grantedTtlSeconds, keys } = source.leaseTimeToLive(ID, wantsKeys);
  return {
    LeaseTimeToLiveResponse: LeaseTimeToLiveResponse.create({
      // Always include a header: etcd reads the header fields without checking that the header
      // exists.
      header: { clusterId: 0n, memberId: 0n, revision: 0, raftTerm: 0 },
      ID,
      TTL: ttlSeconds,
      grantedTTL: grantedTtlSeconds,
      keys: [...keys],
    }),
  };
}

/** Handles a lease request from a peer. */
export async function serveLease(
  { clock }: { readonly clock: Pick<Clock, 'setTimer'> },
  question: LeaseQuestion,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  if (request.method !== 'POST') {
    // On this path, unlike on its other paths, etcd sends this text and no `Allow` header.
    replyError(response, 405, 'Method not allowed');
    return;
  }
  const body = await readBody(clock, request, response);
  if (body === undefined) return;
  const abort = new AbortController();
  response.once('close', () => abort.abort());
  let answer: ReturnType<LeaseQuestion['decode']>;
  try {
    answer = question.decode(body);
  } catch {
    replyError(response, 400, 'error unmarshalling request');
    return;
  }
  try {
    const bytes = await answer(abort.signal);
    reply(response, 200, Buffer.from(bytes), { 'Content-Type': 'application/protobuf' });
  } catch (error) {
    refuse(response, error, question.refusalStatus);
  }
}

function refuse(response: ServerResponse, error: unknown, otherStatus: number): void {
  if (isEtcdError(error, 'TimeoutWaitAppliedIndex')) {
    replyError(response, 408, PEER_TEXTS.leaseTimeout);
  } else if (isEtcdError(error, 'LeaseNotFound')) {
    replyError(response, 404, PEER_TEXTS.leaseNotFound);
  } else if (isEtcdError(error, 'NotPrimaryLessor')) {
    replyError(response, otherStatus, PEER_TEXTS.notPrimaryLessor);
  } else {
    replyError(response, otherStatus, errorMessage(error));
  }
}

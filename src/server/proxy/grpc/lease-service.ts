import type { RpcMethod, ServerStream } from '../../../protocol/grpc/transport.js';
import {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  LeaseTimeToLiveResponse,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../protocol/proto/services.js';
import { decodeRequest } from '../../services/methods.js';
import type { LeaseRenewals } from '../cluster/lease-renewals.js';
import type { Namespace } from '../cluster/namespace.js';
import type { Upstream } from '../cluster/upstream.js';
import { forwardedMethods } from './forwarding.js';

/**
 * Maximum number of renewals per stream that are in flight or whose responses the client has not
 * read yet.
 */
const MAX_QUEUED_RENEWALS = 100_000;

const { lease } = SERVICES;

/**
 * The proxy's etcdserverpb.Lease service. Renewals of all clients with the same token share a
 * stream to the cluster.
 */
export function leaseService(upstream: Upstream, namespace: Namespace): RpcMethod[] {
  return [
    ...forwardedMethods(upstream, [lease.leaseGrant, lease.leaseRevoke, lease.leaseLeases]),
    {
      path: lease.leaseTimeToLive.path,
      kind: 'unary',
      async handle(request, context) {
        const bytes = await upstream.call(lease.leaseTimeToLive.path, request, context);
        if (namespace.isEmpty) return bytes;
        const response = LeaseTimeToLiveResponse.decode(bytes);
        const own = response.keys.filter((key) => namespace.contains(key));
        const keys = own.map((key) => namespace.remove(key));
        return LeaseTimeToLiveResponse.encode({ ...response, keys }).finish();
      },
    },
    {
      path: lease.leaseKeepAlive.path,
      kind: 'bidiStream',
      handle: (stream) => new RenewalSession(upstream.identityOf(stream).renewals, stream).start(),
    },
  ];
}

/** A client's stream of lease renewals. */
class RenewalSession {
  readonly #renewals: LeaseRenewals;
  readonly #stream: ServerStream;
  /** Number of renewals in flight. */
  #pending = 0;
  /** Number of responses sent since the client stopped reading. */
  #unread = 0;
  #hasEnded = false;

  constructor(renewals: LeaseRenewals, stream: ServerStream) {
    this.#renewals = renewals;
    this.#stream = stream;
  }

  start(): void {
    this.#renewals.join();
    this.#stream.onMessage((message) => this.#renew(message));
    this.#stream.onDrain(() => {
      this.#unread = 0;
    });
    this.#stream.onHalfClose(() => {
      this.#hasEnded = true;
      this.#endWhenDone();
    });
    this.#stream.onClose(() => this.#renewals.leave());
  }

  #renew(message: Buffer): void {
    if (this.#pending + this.#unread >= MAX_QUEUED_RENEWALS) {
      this.#stream.end(new Error('etcdkit: too many keep-alive requests are queued'));
      return;
    }
    this.#pending++;
    this.#answer(message).catch((error: unknown) => this.#stream.end(error));
  }

  async #answer(message: Buffer): Promise<void> {
    const { ID } = decodeRequest((bytes) => LeaseKeepAliveRequest.decode(bytes), message);
    const response = await this.#renewals.renew(ID);
    this.#pending--;
    const isRead = this.#stream.send(LeaseKeepAliveResponse.encode(response).finish());
    if (!isRead) this.#unread++;
    this.#endWhenDone();
  }

  #endWhenDone(): void {
    if (this.#hasEnded && this.#pending === 0) this.#stream.end();
  }
}

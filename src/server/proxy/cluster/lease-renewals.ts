import type { RpcCaller, StreamCall } from '../../../client/caller.js';
import { etcdError, GrpcCode, RpcError } from '../../../protocol/proto/errors.js';
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../../../protocol/proto/services.js';

interface Waiting {
  resolve(response: LeaseKeepAliveResponse): void;
  reject(error: unknown): void;
}

/**
 * Renews leases for many clients over one stream to the cluster. If a renewal of a lease is already
 * in flight, further requests for that lease share its response.
 */
export class LeaseRenewals {
  readonly #caller: RpcCaller;
  readonly #waiting = new Map<bigint, Waiting[]>();
  #call: StreamCall<LeaseKeepAliveRequest> | undefined;
  #opening = false;
  #users = 0;

  constructor(caller: RpcCaller) {
    this.#caller = caller;
  }

  /** Must be called by each client stream before it renews a lease. */
  join(): void {
    this.#users++;
  }

  /** Closes the stream to the cluster when the last client stream has left. */
  leave(): void {
    this.#users--;
    if (this.#users === 0) this.#close(etcdError('ContextCanceled'));
  }

  /**
   * @throws RpcError if the stream to the cluster breaks; EtcdError ContextCanceled if the last
   *   client leaves
   */
  renew(id: bigint): Promise<LeaseKeepAliveResponse> {
    return new Promise((resolve, reject) => {
      const others = this.#waiting.get(id);
      if (others !== undefined) {
        others.push({ resolve, reject });
        return;
      }
      this.#waiting.set(id, [{ resolve, reject }]);
      if (this.#call !== undefined) this.#call.send({ ID: id });
      else this.#open();
    });
  }

  #open(): void {
    if (this.#opening) return;
    this.#opening = true;
    const broken = (error: unknown): void => {
      this.#opening = false;
      this.#close(error ?? new RpcError(GrpcCode.Unavailable, 'the server ended the stream'));
    };
    const listener = {
      onMessage: (response: LeaseKeepAliveResponse) => this.#answer(response),
      onClose: broken,
    };
    this.#caller
      .bidiStream(SERVICES.lease.leaseKeepAlive, { requireLeader: true }, listener)
      .then((call) => {
        this.#opening = false;
        if (this.#waiting.size === 0) {
          call.cancel();
          return;
        }
        this.#call = call;
        for (const id of this.#waiting.keys()) call.send({ ID: id });
      }, broken);
  }

  #answer(response: LeaseKeepAliveResponse): void {
    const waiting = this.#waiting.get(response.ID) ?? [];
    this.#waiting.delete(response.ID);
    for (const { resolve } of waiting) resolve(response);
  }

  #close(error: unknown): void {
    this.#call?.cancel();
    this.#call = undefined;
    const waiting = [...this.#waiting.values()].flat();
    this.#waiting.clear();
    for (const { reject } of waiting) reject(error);
  }
}

import type {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeResponse,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../protocol/proto/services.js';
import type { CallOptions, RpcCaller } from './caller.js';
import { keepAliveOnce, LeaseKeeper } from './lease-keep-alive.js';

const { lease } = SERVICES;

/** Calls of etcdserverpb.Lease. Ids are signed 64-bit numbers. */
export class LeaseClient {
  readonly #caller: RpcCaller;
  readonly #keeper: LeaseKeeper;

  /** @param firstDeadlineMillis how long to wait for the first answer when a lease is kept alive */
  constructor(caller: RpcCaller, firstDeadlineMillis: number) {
    this.#caller = caller;
    this.#keeper = new LeaseKeeper(caller, firstDeadlineMillis);
  }

  /** Grants a lease. `TTL` is in seconds. If `ID` is 0, the server chooses the id. */
  grant(request: Partial<LeaseGrantRequest>, options?: CallOptions): Promise<LeaseGrantResponse> {
    return this.#caller.call(lease.leaseGrant, request, options);
  }

  revoke(id: bigint, options?: CallOptions): Promise<LeaseRevokeResponse> {
    return this.#caller.call(lease.leaseRevoke, { ID: id }, options);
  }

  timeToLive(
    request: Partial<LeaseTimeToLiveRequest>,
    options?: CallOptions,
  ): Promise<LeaseTimeToLiveResponse> {
    return this.#caller.call(lease.leaseTimeToLive, request, options);
  }

  list(options?: CallOptions): Promise<LeaseLeasesResponse> {
    return this.#caller.call(lease.leaseLeases, {}, options);
  }

  /**
   * Renews a lease once.
   * @throws EtcdError LeaseNotFound if the lease does not exist
   */
  keepAliveOnce(id: bigint, options?: CallOptions): Promise<LeaseKeepAliveResponse> {
    return keepAliveOnce(this.#caller, BigInt(id), options);
  }

  /**
   * Renews a lease each time a third of its TTL has passed, until the caller stops iterating.
   * Yields the server's answers and ends when the lease is lost.
   */
  keepAlive(id: bigint): AsyncIterableIterator<LeaseKeepAliveResponse> {
    return this.#keeper.keep(BigInt(id));
  }

  /** Stops renewing leases. */
  close(): void {
    this.#keeper.close();
  }
}

import type { Timer } from '../base/platform/time/clock.js';
import { etcdError, type RpcError } from '../protocol/proto/errors.js';
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
} from '../protocol/proto/gen/etcdserverpb/rpc.js';
import { SERVICES } from '../protocol/proto/services.js';
import { AsyncQueue } from './async-queue.js';
import { CallContext } from './call-context.js';
import type { CallOptions, RpcCaller, StreamCall } from './caller.js';
import { MAX_REFUSALS } from './credentials.js';
import { isHaltError } from './halt.js';

const { leaseKeepAlive } = SERVICES.lease;

/**
 * Maximum number of answers queued for a reader. Further answers are dropped, but the lease is
 * still renewed.
 */
const RESPONSE_BOUND = 16;
/** Pause before a broken stream is reopened. */
const REOPEN_MILLIS = 500;

/**
 * Renews a lease once. Retries while the server is unavailable.
 * @throws EtcdError LeaseNotFound if the lease does not exist; RpcError if the call fails otherwise
 */
export async function keepAliveOnce(
  caller: RpcCaller,
  id: bigint,
  options: CallOptions = {},
): Promise<LeaseKeepAliveResponse> {
  const context = new CallContext(caller.clock, options);
  try {
    for (let refusals = 0; ;) {
      const outcome = await renewOnce(caller, id, options);
      if ('response' in outcome) {
        if (outcome.response.TTL <= 0) throw etcdError('LeaseNotFound');
        return outcome.response;
      }
      const mayPass =
        caller.mayPassAgain(outcome.error, outcome.token) && ++refusals < MAX_REFUSALS;
      if ((isHaltError(outcome.error) && !mayPass) || caller.transport.closed) throw outcome.error;
      await context.sleep(REOPEN_MILLIS);
    }
  } finally {
    context.dispose();
  }
}

type Renewal =
  | { readonly response: LeaseKeepAliveResponse }
  | { readonly error: RpcError; readonly token: string | undefined };

function renewOnce(caller: RpcCaller, id: bigint, options: CallOptions): Promise<Renewal> {
  return new Promise((resolve, reject) => {
    let call: StreamCall<LeaseKeepAliveRequest> | undefined;
    const listener = {
      onMessage: (response: LeaseKeepAliveResponse) => {
        resolve({ response });
        call?.cancel();
      },
      onClose: (error: RpcError | undefined) =>
        resolve({ error: error ?? etcdError('LeaseNotFound'), token: call?.token }),
    };
    caller
      .bidiStream(leaseKeepAlive, { ...options, requireLeader: true }, listener)
      .then((opened) => {
        call = opened;
        opened.send({ ID: id });
      }, reject);
  });
}

/** A lease that is kept alive. */
interface KeptLease {
  readonly id: bigint;
  readonly readers: Set<AsyncQueue<LeaseKeepAliveResponse>>;
  /** Fires when the next renewal is due. */
  renewal: Timer | undefined;
  /** Fires when the lease must be considered lost. */
  expiry: Timer | undefined;
}

/** Keeps many leases alive over one stream. */
export class LeaseKeeper {
  readonly #caller: RpcCaller;
  readonly #firstDeadlineMillis: number;
  readonly #kept = new Map<bigint, KeptLease>();
  #call: StreamCall<LeaseKeepAliveRequest> | undefined;
  #opening = false;
  #reopenTimer: Timer | undefined;
  #closed = false;

  constructor(caller: RpcCaller, firstDeadlineMillis: number) {
    this.#caller = caller;
    this.#firstDeadlineMillis = firstDeadlineMillis;
  }

  /**
   * Renews the lease until the caller stops iterating. The iteration ends when the lease is lost or
   * the client is closed.
   */
  keep(id: bigint): AsyncIterableIterator<LeaseKeepAliveResponse> {
    const lease = this.#kept.get(id) ?? this.#start(id);
    const reader: AsyncQueue<LeaseKeepAliveResponse> = new AsyncQueue(RESPONSE_BOUND, {
      onAbandoned: () => {
        lease.readers.delete(reader);
        if (lease.readers.size === 0) {
          this.#drop(lease);
        }
      },
    });
    lease.readers.add(reader);
    if (this.#closed) {
      this.#drop(lease);
    }
    return reader;
  }

  close(): void {
    this.#closed = true;
    for (const lease of [...this.#kept.values()]) {
      this.#drop(lease);
    }
  }

  #start(id: bigint): KeptLease {
    const lease: KeptLease = { id, readers: new Set(), renewal: undefined, expiry: undefined };
    this.#kept.set(id, lease);
    this.#expireIn(lease, this.#firstDeadlineMillis);
    this.#renew(lease);
    return lease;
  }

  #renew(lease: KeptLease): void {
    if (this.#call !== undefined) {
      this.#call.send({ ID: lease.id });
    } else {
      this.#open();
    }
  }

  #expireIn(lease: KeptLease, millis: number): void {
    lease.expiry?.cancel();
    lease.expiry = this.#caller.clock.setTimer(millis, () => this.#drop(lease));
  }

  /** Stops keeping a lease alive and ends its iterations. */
  #drop(lease: KeptLease): void {
    lease.renewal?.cancel();
    lease.expiry?.cancel();
    if (this.#kept.get(lease.id) === lease) {
      this.#kept.delete(lease.id);
    }
    for (const reader of lease.readers) {
      reader.end();
    }
    if (this.#kept.size === 0) {
      this.#reopenTimer?.cancel();
      this.#reopenTimer = undefined;
      this.#call?.cancel();
      this.#call = undefined;
    }
  }

  #open(): void {
    if (this.#opening || this.#reopenTimer !== undefined) return;
    this.#opening = true;
    const listener = {
      onMessage: (response: LeaseKeepAliveResponse) => this.#onResponse(response),
      onClose: () => this.#onBroken(),
    };
    this.#caller.bidiStream(leaseKeepAlive, { requireLeader: true }, listener).then(
      (call) => this.#onOpened(call),
      () => this.#onBroken(),
    );
  }

  #onOpened(call: StreamCall<LeaseKeepAliveRequest>): void {
    this.#opening = false;
    if (this.#kept.size === 0) {
      call.cancel();
      return;
    }
    this.#call = call;
    for (const id of this.#kept.keys()) {
      call.send({ ID: id });
    }
  }

  /**
   * Reopens the stream after a pause, whatever the error was. If no renewal succeeds in time, the
   * `expiry` timer of each lease ends its iterations.
   */
  #onBroken(): void {
    this.#opening = false;
    this.#call = undefined;
    if (this.#kept.size === 0 || this.#closed) return;
    this.#reopenTimer = this.#caller.clock.setTimer(REOPEN_MILLIS, () => {
      this.#reopenTimer = undefined;
      this.#open();
    });
  }

  #onResponse(response: LeaseKeepAliveResponse): void {
    const lease = this.#kept.get(response.ID);
    if (lease === undefined) return;
    if (response.TTL <= 0) {
      this.#drop(lease);
      return;
    }
    this.#expireIn(lease, response.TTL * 1000);
    lease.renewal?.cancel();
    lease.renewal = this.#caller.clock.setTimer((response.TTL * 1000) / 3, () =>
      this.#renew(lease),
    );
    for (const reader of lease.readers) {
      if (reader.size < RESPONSE_BOUND) {
        reader.push(response);
      }
    }
  }
}

import { errorMessage } from '../../base/errors.js';
import { FROM_KEY_END } from '../../base/key-range.js';
import type { CallOptions, RpcCaller } from '../../client/caller.js';
import { CallError } from '../../client/errors.js';
import {
  EtcdError,
  type EtcdErrorName,
  GrpcCode,
  isEtcdError,
  RpcError,
} from '../../protocol/proto/errors.js';
import type {
  LeaseTimeToLiveResponse,
  RangeRequest,
  RangeResponse,
} from '../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { Lease } from '../../protocol/proto/gen/leasepb/lease.js';
import { type RpcDefinition, SERVICES } from '../../protocol/proto/services.js';
import { unavailable } from './follow-errors.js';
import { sharedCall } from './shared-call.js';

/** Number of leases that are asked for at the same time. */
const LEASES_AT_ONCE = 128;
/** Time limit of a read that may have to visit very many keys, in ms. */
const LONG_READ_MILLIS = 60_000;

/** Errors about this member's own login. A client would take them for errors about its login. */
const LOGIN_ERRORS: ReadonlySet<EtcdErrorName> = new Set([
  'AuthFailed',
  'AuthOldRevision',
  'InvalidAuthToken',
  'PermissionDenied',
  'UserEmpty',
  'UserNotFound',
] as const);

/** Where a cluster stands. */
export interface SourcePosition {
  readonly clusterId: bigint;
  readonly revision: number;
}

/** The answer about a lease, and the monotonic times in ms between which it was given. */
export interface LeaseTime extends LeaseTimeToLiveResponse {
  readonly askedMillis: number;
  readonly answeredMillis: number;
}

/** The cluster that is followed. */
export class Source {
  readonly caller: RpcCaller;
  readonly endpoints: readonly string[];
  /** The latest result of {@link position}. */
  lastPosition: SourcePosition | undefined;
  readonly #timeoutMillis: number;
  /** Returns a position that the source had at some time after this call. */
  readonly position = sharedCall(() => this.#askPosition());

  constructor(caller: RpcCaller, endpoints: readonly string[], timeoutMillis: number) {
    this.caller = caller;
    this.endpoints = endpoints;
    this.#timeoutMillis = timeoutMillis;
  }

  /** The options of a call to the source. */
  get options(): CallOptions {
    return { timeoutMillis: this.#timeoutMillis, expected: 'any' };
  }

  /** @throws the source's answer to the request; RpcError Unavailable for any other failure */
  call<Request, Response>(
    method: RpcDefinition<Request, Response, 'unary'>,
    request: Partial<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    return this.explained(this.caller.call(method, request, { ...this.options, ...options }));
  }

  /** Reads a range that may be large. */
  range(request: Partial<RangeRequest>, signal?: AbortSignal): Promise<RangeResponse> {
    return this.call(SERVICES.kv.range, request, { timeoutMillis: LONG_READ_MILLIS, signal });
  }

  /** Converts the errors of a call as {@link call} does. */
  async explained<Result>(call: Promise<Result>): Promise<Result> {
    try {
      return await call;
    } catch (error) {
      throw this.explain(error);
    }
  }

  explain(error: unknown): RpcError {
    if (isLoginError(error)) {
      return unavailable(`the source refuses the user of --follow: ${error.message}`);
    }
    if (error instanceof RpcError && !(error instanceof CallError)) return error;
    const [diagnosis] = this.caller.transport.diagnoses();
    const reason = diagnosis?.problem ?? errorMessage(error);
    return unavailable(`the source ${this.endpoints.join(',')} does not answer: ${reason}`);
  }

  /**
   * Returns how the source shows that it still runs, also if it refuses this member or has no leader.
   * Returns undefined if nothing answers, or only a proxy in front of it.
   */
  async signOfLife(): Promise<string | undefined> {
    const { transport } = this.caller;
    const anonymous = this.caller.withToken('');
    const ask = (): Promise<string | undefined> =>
      anonymous.call(SERVICES.maintenance.status, {}, this.options).then(
        ({ leader }) =>
          leader === 0n ? 'a member answers that it has no leader' : 'a member answers',
        (error: unknown) => (isAnswer(error) ? 'a member answers' : undefined),
      );
    const signs = await Promise.all(Array.from({ length: transport.endpointCount }, ask));
    const handshake = transport.diagnoses().find(({ layer }) => layer === 'tls');
    return signs.find((sign) => sign !== undefined) ?? (handshake && 'it takes connections');
  }

  /** etcd 3.4 does not tell its auth revision. */
  async authStatus(): Promise<{ enabled: boolean; revision?: number }> {
    try {
      const { enabled, authRevision } = await this.call(SERVICES.auth.authStatus, {});
      return { enabled, revision: authRevision };
    } catch (error) {
      if (!(error instanceof RpcError) || error.code !== GrpcCode.Unimplemented) throw error;
    }
    try {
      await this.caller.withToken('').call(SERVICES.auth.authenticate, {}, this.options);
    } catch (error) {
      if (isEtcdError(error, 'AuthNotEnabled')) return { enabled: false };
      if (!isEtcdError(error, 'AuthFailed')) throw this.explain(error);
    }
    return { enabled: true };
  }

  /** Whether the source lists its leases without checking any permission, as older releases do. */
  async listsLeasesForAnybody(): Promise<boolean> {
    const isServed = (method: RpcDefinition<object, unknown, 'unary'>): Promise<boolean> =>
      this.caller
        .withToken('')
        .call(method, {}, this.options)
        .then(
          () => true,
          (error: unknown) => (isLoginError(error) ? false : Promise.reject(this.explain(error))),
        );
    // A call without a token is not anonymous if this member's certificate names a user.
    return (
      (await isServed(SERVICES.lease.leaseLeases)) && !(await isServed(SERVICES.auth.userList))
    );
  }

  /** Returns the lowest revision from `low` to `high` that can be read, or else `high`. */
  async firstReadable(low: number, high: number): Promise<number> {
    if (low >= high || (await this.#isReadable(low))) return Math.min(low, high);
    let compacted = low;
    let readable = high;
    while (readable - compacted > 1) {
      const middle = Math.floor((compacted + readable) / 2);
      if (await this.#isReadable(middle)) readable = middle;
      else compacted = middle;
    }
    return readable;
  }

  /** Returns those of the leases that exist, with their remaining time rounded up. */
  async leases(ids: readonly bigint[]): Promise<Lease[]> {
    const leases: Lease[] = [];
    for await (const { ID, TTL, grantedTTL } of this.leaseTimes(ids)) {
      if (grantedTTL <= 0) continue;
      const RemainingTTL = Math.min(Math.max(TTL, 0) + 1, grantedTTL);
      leases.push({ ID, TTL: grantedTTL, RemainingTTL });
    }
    return leases;
  }

  /** Asks for each lease. One that does not exist has no granted TTL. */
  async *leaseTimes(ids: readonly bigint[], keys = false): AsyncGenerator<LeaseTime> {
    const { clock } = this.caller;
    const ask = async (ID: bigint): Promise<LeaseTime> => {
      const askedMillis = clock.monotonicMillis();
      const response = await this.call(SERVICES.lease.leaseTimeToLive, { ID, keys });
      return { ...response, ID, askedMillis, answeredMillis: clock.monotonicMillis() };
    };
    for (let from = 0; from < ids.length; from += LEASES_AT_ONCE) {
      yield* await Promise.all(ids.slice(from, from + LEASES_AT_ONCE).map(ask));
    }
  }

  /** etcd lists the leases of the member that is asked, which may lag, so each is asked in turn. */
  async leaseIds(): Promise<bigint[]> {
    const lists = Array.from({ length: this.caller.transport.endpointCount }, () =>
      this.call(SERVICES.lease.leaseLeases, {}),
    );
    const leases = (await Promise.all(lists)).flatMap((list) => list.leases);
    return [...new Set(leases.map(({ ID }) => ID))];
  }

  async #askPosition(): Promise<SourcePosition> {
    const { header } = await this.call(SERVICES.kv.range, { key: FROM_KEY_END, countOnly: true });
    this.lastPosition = { clusterId: header?.clusterId ?? 0n, revision: header?.revision ?? 0 };
    return this.lastPosition;
  }

  async #isReadable(revision: number): Promise<boolean> {
    try {
      await this.call(SERVICES.kv.range, { key: FROM_KEY_END, countOnly: true, revision });
      return true;
    } catch (error) {
      if (isEtcdError(error, 'Compacted')) return false;
      throw error;
    }
  }
}

function isLoginError(error: unknown): error is EtcdError {
  return error instanceof EtcdError && LOGIN_ERRORS.has(error.reason);
}

/** Whether an error comes from a running member. A proxy without one says Unavailable. */
function isAnswer(error: unknown): boolean {
  if (!(error instanceof RpcError) || error instanceof CallError) return false;
  if (error.code === GrpcCode.DeadlineExceeded || error.code === GrpcCode.Canceled) return false;
  return error instanceof EtcdError || error.code !== GrpcCode.Unavailable;
}

import { counted } from '../../../base/counted.js';
import { increment } from '../../../base/maps.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { pause } from '../../../base/platform/time/pause.js';
import { overlap, type RangeBounds } from '../../../base/range-bounds.js';
import type { Shortfall } from '../../../base/shortfall.js';
import type { CallOptions } from '../../../client/caller.js';
import type { Client } from '../../../client/client.js';
import type { LogOutcomes } from '../../../member/replay/outcomes/log-outcomes.js';
import type { Outcome } from '../../../member/replay/outcomes/outcome.js';
import { DecodeError } from '../../../protocol/proto/decode-error.js';
import { EtcdError, etcdError, GrpcCode, isEtcdError } from '../../../protocol/proto/errors.js';
import {
  DeleteRangeRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  PutRequest,
  TxnRequest,
} from '../../../protocol/proto/gen/etcdserverpb/rpc.js';
import type { EntryFields } from '../../../protocol/proto/hot/entry.js';
import {
  decodeInternalRaftRequest,
  type InternalRequest,
} from '../../../protocol/proto/hot/internal-request.js';
import type { LogReader } from '../../../storage/offline/log-reader.js';
import { timeOf } from '../../sources/logged-writes.js';
import {
  type LoggedRequest,
  leasesOf,
  RequestTranslator,
  type TranslatedRequest,
  touchedKeys,
} from './translated-request.js';

/** Maximum number of requests that wait for an answer at the same time. */
const MAX_IN_FLIGHT = 64;
/** Lifetime in seconds of a lease whose grant is not in the log. */
const UNKNOWN_TTL = 60;

/**
 * Codes of errors that concern only one request. After any other error, the remaining requests
 * would fail too.
 */
const REFUSALS: readonly GrpcCode[] = [
  GrpcCode.InvalidArgument,
  GrpcCode.NotFound,
  GrpcCode.PermissionDenied,
  GrpcCode.FailedPrecondition,
  GrpcCode.OutOfRange,
];

/**
 * The errors that mean that the user is not logged in or lacks a permission. Other refusals come
 * from the differences between the keys and leases of the two clusters.
 */
const DENIALS = ['PermissionDenied', 'UserEmpty'] as const;

/** How fast the requests are sent: at the times in the log, at a fixed rate, or at once. */
export type Pace =
  | { readonly kind: 'recorded'; readonly speed: number }
  | { readonly kind: 'rate'; readonly perSecond: number }
  | { readonly kind: 'at-once' };

export interface LogReplayOptions {
  readonly client: Pick<Client, 'kv' | 'lease'>;
  /**
   * Returns the options of a call that starts now. The options should keep the client from logging
   * errors, because the replay counts them itself.
   */
  readonly callOptions: () => CallOptions;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  readonly pace: Pace;
  /** Aborting this signal ends any wait. Further entries are then ignored. */
  readonly signal: AbortSignal;
}

/** Statistics about the replayed requests. */
export interface ReplayCounts {
  sent: number;
  /** Number of requests that the other cluster refused, keyed by error message. */
  readonly refused: Map<string, number>;
  /**
   * Number of transactions whose comparisons failed in the other cluster, although the log does not
   * show that they failed originally.
   */
  otherBranch: number;
  /** Number of leases whose grant is not in the log. */
  unknownLeases: number;
  /** Number of requests that were sent although they may have been refused originally. */
  unknownOutcomes: number;
  /** Number of skipped entries, such as compactions and refused writes, keyed by kind. */
  readonly leftOut: Map<string, number>;
  /** The longest delay of a request behind its scheduled time, in ms. */
  lateMillis: number;
}

/**
 * Sends the writes of a write-ahead log to another cluster, for `wal replay`. Requests that touch
 * the same keys are sent one after another. Other requests may be in flight concurrently.
 */
export class LogReplay {
  readonly counts: ReplayCounts = {
    sent: 0,
    refused: new Map(),
    otherBranch: 0,
    unknownLeases: 0,
    unknownOutcomes: 0,
    leftOut: new Map(),
    lateMillis: 0,
  };
  readonly #options: LogReplayOptions;
  readonly #translator = new RequestTranslator();
  /** Maps the id of each lease in the log to its lease in the other cluster. */
  readonly #leases = new Map<bigint, { readonly id: bigint; readonly end: () => void }>();
  readonly #inFlight = new Map<Promise<void>, readonly RangeBounds[]>();
  #failure: unknown;
  #started: { readonly at: number; readonly time: number } | undefined;

  constructor(options: LogReplayOptions) {
    this.#options = options;
  }

  /** Whether the other cluster has refused a request because the user may not make it. */
  get wasDenied(): boolean {
    return DENIALS.some((name) => this.counts.refused.has(etcdError(name).message));
  }

  /** The requests that have not had their original effect in the other cluster. */
  get shortfalls(): Shortfall[] {
    const { refused, otherBranch } = this.counts;
    const found = [...refused].map(
      ([error, count]): Shortfall => ({
        kind: 'not-written',
        text: `the cluster has refused ${counted(count, 'request')}: ${error}`,
      }),
    );
    const text = `the comparisons of ${counted(otherBranch, 'transaction')} have failed`;
    return otherBranch === 0 ? found : [...found, { kind: 'conflict', text }];
  }

  /**
   * Sends the committed entries of a log from the index `from` on, and waits for all answers.
   * @param onIndex is told the index of each entry that is reached
   * @throws the error of a request, if that error makes it pointless to continue
   */
  async run(
    reader: LogReader,
    outcomes: LogOutcomes,
    from: number,
    onIndex: (index: number) => void,
  ): Promise<void> {
    const { leftOut } = this.counts;
    await reader.entries(
      (entry) => {
        if (this.#options.signal.aborted) return undefined;
        onIndex(entry.index);
        if (!entry.isVerified) return increment(leftOut, 'notVerified');
        if (!outcomes.isCommitted(entry)) return increment(leftOut, 'notCommitted');
        return this.#take(entry, outcomes.of(entry));
      },
      { from },
    );
    await this.#end();
  }

  /**
   * Sends the request of an entry if it writes keys, or grants or revokes a lease, unless it was
   * refused. Await the result before the next call.
   * @throws the error of an earlier request, if that error makes it pointless to continue
   */
  async #take({ type, data }: EntryFields, outcome: Outcome): Promise<void> {
    // Type 0 is a normal Raft entry. The other types change the list of members.
    if (type !== 0) {
      increment(this.counts.leftOut, 'memberChange');
      return;
    }
    const request = decoded(data);
    const kind = request?.kind;
    if (request === undefined || kind === undefined) return;
    if (this.#failure !== undefined) throw this.#failure;
    const write = writeOf(request);
    const isLease = kind === 'leaseGrant' || kind === 'leaseRevoke';
    const omission = write !== undefined || isLease ? omissionOf(outcome, isLease) : kind;
    if (omission !== undefined) {
      increment(this.counts.leftOut, omission);
      return;
    }
    if (isUnknown(outcome) && kind !== 'leaseGrant') this.counts.unknownOutcomes += 1;
    await this.#untilDue(request.id);
    if (this.#options.signal.aborted) return;
    if (write !== undefined) await this.#send(write, outcome.succeeded);
    else if (kind === 'leaseGrant') await this.#grant(LeaseGrantRequest.decode(request.request));
    else await this.#revoke(LeaseRevokeRequest.decode(request.request).ID);
  }

  /** Waits for all answers. Leases then expire after their TTL, as if their owners were gone. */
  async #end(): Promise<void> {
    await Promise.all(this.#inFlight.keys());
    for (const { end } of this.#leases.values()) end();
    if (this.#failure !== undefined) throw this.#failure;
  }

  /**
   * Starts a write once no conflicting request is in flight. Does not wait for its answer.
   * @param succeeded whether the comparisons of a transaction held originally, if that is known
   */
  async #send(write: LoggedRequest, succeeded: boolean | undefined): Promise<void> {
    for (const id of leasesOf(write)) if (!this.#leases.has(id)) await this.#find(id);
    const request = this.#translator.translate(
      write,
      (id) => this.#leases.get(id)?.id ?? id,
      succeeded,
    );
    const keys = touchedKeys(write);
    for (const [answer, others] of this.#inFlight) {
      if (keys.some((range) => others.some((other) => overlap(range, other)))) await answer;
    }
    if (this.#inFlight.size >= MAX_IN_FLIGHT) await Promise.race(this.#inFlight.keys());
    const answer = this.#counted(() => this.#call(request)).then(() => {
      this.#inFlight.delete(answer);
    });
    this.#inFlight.set(answer, keys);
  }

  async #call(write: TranslatedRequest): Promise<void> {
    const { client, callOptions } = this.#options;
    if (write.kind === 'put') {
      await client.kv.put(write.request, callOptions());
    } else if (write.kind === 'deleteRange') {
      await client.kv.deleteRange(write.request, callOptions());
    } else {
      const { succeeded } = await client.kv.txn(write.request, callOptions());
      if (!succeeded && !write.isOutdated) this.counts.otherBranch += 1;
    }
  }

  /** Makes a call and counts it. Never rejects. */
  async #counted(call: () => Promise<unknown>): Promise<void> {
    this.counts.sent += 1;
    try {
      await call();
    } catch (error) {
      if (error instanceof EtcdError && REFUSALS.includes(error.code)) {
        increment(this.counts.refused, error.message);
      } else {
        this.#failure ??= error;
      }
    }
  }

  async #grant({ ID, TTL }: Pick<LeaseGrantRequest, 'ID' | 'TTL'>): Promise<void> {
    const { client, callOptions } = this.#options;
    await this.#counted(async () => {
      this.#keep(ID, (await client.lease.grant({ TTL }, callOptions())).ID);
    });
  }

  /**
   * Finds a lease that was granted before the first entry of the log. A cluster that was restored
   * from a backup still has the lease. In any other cluster, a new lease is granted.
   */
  async #find(id: bigint): Promise<void> {
    const { client, callOptions } = this.#options;
    const { TTL } = await client.lease.timeToLive({ ID: id }, callOptions());
    if (TTL > 0) {
      this.#keep(id, id);
      return;
    }
    this.counts.unknownLeases += 1;
    await this.#grant({ ID: id, TTL: UNKNOWN_TTL });
  }

  /**
   * Keeps a lease alive until the log revokes it. The log does not contain the original renewals.
   */
  #keep(logged: bigint, id: bigint): void {
    const renewals = this.#options.client.lease.keepAlive(id);
    this.#leases.set(logged, { id, end: () => void renewals.return?.() });
  }

  async #revoke(logged: bigint): Promise<void> {
    const lease = this.#leases.get(logged);
    // Wait for earlier requests, because they may still be writing keys that the revocation
    // deletes.
    await Promise.all(this.#inFlight.keys());
    lease?.end();
    this.#leases.delete(logged);
    this.#translator.revoke(logged);
    const { client, callOptions } = this.#options;
    await this.#counted(async () => {
      await client.lease.revoke(lease?.id ?? logged, callOptions()).catch((error: unknown) => {
        // Ignore LeaseNotFound for a lease that was granted before the first entry of the log and
        // that no replayed request has used.
        if (lease !== undefined || !isEtcdError(error, 'LeaseNotFound')) throw error;
      });
    });
  }

  /** Waits until the pace allows the request with this id to be sent. */
  async #untilDue(id: bigint): Promise<void> {
    const { pace, clock, signal } = this.#options;
    if (pace.kind === 'at-once') return;
    const now = clock.monotonicMillis();
    const time = pace.kind === 'rate' ? (1000 * this.counts.sent) / pace.perSecond : timeOf(id);
    if (time === undefined) return;
    this.#started ??= { at: now, time };
    const speed = pace.kind === 'recorded' ? pace.speed : 1;
    const wait = this.#started.at + (time - this.#started.time) / speed - now;
    this.counts.lateMillis = Math.max(this.counts.lateMillis, -wait);
    if (wait < 1) return;
    await pause(wait, { clock, signal });
  }
}

/** Whether the log shows neither that a request was applied nor that it was refused. */
function isUnknown(outcome: Outcome): boolean {
  return outcome.kind === 'unknown' && outcome.succeeded === undefined;
}

/** Returns why a write or a lease request is not sent, or undefined if it is sent. */
function omissionOf(outcome: Outcome, isLease: boolean): 'refused' | 'withoutEffect' | undefined {
  if (outcome.kind === 'refused') return 'refused';
  // The log does not show whether this write was applied or refused, but in neither case has it
  // changed a key.
  const isInVain = isUnknown(outcome) && outcome.changesKeys === false && !isLease;
  return isInVain ? 'withoutEffect' : undefined;
}

export function decoded(data: Buffer): InternalRequest | undefined {
  try {
    return decodeInternalRaftRequest(Buffer.from(data));
  } catch (error) {
    // An entry that does not decode is a request to etcd's old v2 store, and is skipped.
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

export function writeOf({ kind, request }: InternalRequest): LoggedRequest | undefined {
  switch (kind) {
    case 'put':
      return { kind, request: PutRequest.decode(request) };
    case 'deleteRange':
      return { kind, request: DeleteRangeRequest.decode(request) };
    case 'txn':
      return { kind, request: TxnRequest.decode(request) };
    default:
      return undefined;
  }
}

import { Deferred } from '../../base/deferred.js';
import { DAY } from '../../base/period.js';
import type { Clock, Timer } from '../../base/platform/time/clock.js';
import { queueLimits } from '../../base/queue-limits.js';
import { EXACT_MILLIS } from '../../base/time-span.js';
import type { KnownRequest, PendingRequest } from '../apply/requests.js';

const MEMBER_SHIFT = 48n;
const TIME_SHIFT = 8n;
const TIME_MASK = (1n << 40n) - 1n;
const ID_MASK = (1n << 64n) - 1n;
const HIGH_COUNTER = 128n;
/** For this long, the ids of requests share one reading of the wall clock, in ms. */
export const CLOCK_REUSE_MILLIS = 1;

/** Maximum number of requests that wait at the same time. */
export const MAX_PENDING_REQUESTS = 100_000;
/**
 * Interval at which timeouts are checked, in ms. A request may wait this much longer than its
 * timeout.
 */
const SWEEP_INTERVAL_MILLIS = 100;
/**
 * A request that was taken keeps its slot until the queue is rebuilt. The queue is rebuilt when
 * such slots outnumber the waiting requests by more than this.
 */
const MAX_TAKEN = 1024;
/** The queue is also rebuilt when the entries of taken requests exceed this total size. */
const MAX_TAKEN_BYTES = 64 * 1024 * 1024;

/** A request that waits until its entry is applied. It resolves to the client's response. */
export class WaitingRequest extends Deferred<unknown> implements PendingRequest {
  readonly id: bigint;
  readonly request: unknown;
  readonly entry: Buffer;
  readonly startedMillis: number;
  readonly known: KnownRequest | undefined;
  isAwaited = true;
  readonly #owner: PendingRequests;

  constructor(
    owner: PendingRequests,
    id: bigint,
    request: unknown,
    entry: Buffer,
    startedMillis: number,
    known: KnownRequest | undefined,
  ) {
    super();
    this.id = id;
    this.request = request;
    this.entry = entry;
    this.startedMillis = startedMillis;
    this.known = known;
    this.#owner = owner;
  }

  override resolve(result: unknown): void {
    let response: unknown;
    try {
      response = this.known?.respond === undefined ? result : this.known.respond(result);
    } catch (error) {
      this.reject(error);
      return;
    }
    super.resolve(response);
  }

  /** Rejects the request. Call this if its entry will never be applied. */
  drop(error: unknown): void {
    this.#owner.drop(this, error);
  }
}

/**
 * Requests that wait until their entry is applied. All have the same timeout, so they expire in
 * arrival order and a single timer is enough. Check {@link isFull} before adding a request.
 * Requests must be added in ascending order of id.
 */
export class PendingRequests {
  readonly #clock: Pick<Clock, 'monotonicMillis' | 'setPeriodic'>;
  readonly #timeoutMillis: number;
  readonly #timeoutError: (request: PendingRequest) => unknown;
  readonly #onDropped: (request: PendingRequest) => void;
  readonly #maxBytes: number;
  /**
   * Requests in the order of their ids, which is usually also the order in which they are applied.
   * The oldest waiting request is at `#first`. Requests after it may already have been taken.
   */
  #requests: (WaitingRequest | undefined)[] = [];
  #first = 0;
  #size = 0;
  #bytes = 0;
  /** Total size of the entries of the requests taken since `#requests` was last rebuilt. */
  #takenBytes = 0;
  #sweeper: Timer | undefined;

  /**
   * @param timeoutMillis how long a request may take
   * @param timeoutError returns the error for a request that took longer
   * @param onDropped called for each request that Raft refuses, before it is rejected
   * @param maxBytes maximum total size of the entries of waiting requests
   */
  constructor(
    clock: Pick<Clock, 'monotonicMillis' | 'setPeriodic'>,
    timeoutMillis: number,
    timeoutError: (request: PendingRequest) => unknown,
    onDropped: (request: PendingRequest) => void = () => {},
    maxBytes: number = queueLimits().proposalBytes,
  ) {
    this.#clock = clock;
    this.#timeoutMillis = timeoutMillis;
    this.#timeoutError = timeoutError;
    this.#onDropped = onDropped;
    this.#maxBytes = maxBytes;
  }

  get size(): number {
    return this.#size;
  }

  /** Whether no further request may be added. */
  get isFull(): boolean {
    return this.#size >= MAX_PENDING_REQUESTS || this.#bytes >= this.#maxBytes;
  }

  /**
   * Adds the request `id`, which is about to be proposed as `entry`, and returns its result once
   * the entry is applied.
   */
  wait<Result>(id: bigint, request: unknown, entry: Buffer): Promise<Result> {
    return this.add(id, request, entry).promise() as Promise<Result>;
  }

  /** Like {@link wait}, but returns the waiting request. */
  add(
    id: bigint,
    request: unknown,
    entry: Buffer,
    known?: KnownRequest | undefined,
    now: number = this.#clock.monotonicMillis(),
  ): WaitingRequest {
    const waiting = new WaitingRequest(this, id, request, entry, now, known);
    this.#requests.push(waiting);
    this.#size++;
    this.#bytes += entry.length;
    this.#sweeper ??= this.#clock.setPeriodic(SWEEP_INTERVAL_MILLIS, () => this.#sweep());
    return waiting;
  }

  /** Whether the request `id` is still waiting. */
  has(id: bigint): boolean {
    return this.#find(id) !== undefined;
  }

  /**
   * Removes and returns the request `id`, if it is still waiting. The caller must resolve or reject
   * it.
   */
  take(id: bigint): WaitingRequest | undefined {
    const waiting = this.#find(id);
    if (waiting !== undefined) this.#remove(waiting);
    return waiting;
  }

  /**
   * Like {@link take}, but finds the request by its proposed `entry`, without decoding the entry.
   * Returns undefined if that request is not the oldest, or if its `known` field is not set.
   */
  takeKnown(entry: Buffer): WaitingRequest | undefined {
    const waiting = this.#requests[this.#first];
    if (waiting?.entry !== entry || waiting.known === undefined) return undefined;
    this.#remove(waiting);
    return waiting;
  }

  /** Rejects a request whose entry will never be applied, if the request is still waiting. */
  drop(request: WaitingRequest, error: unknown): void {
    if (!request.isAwaited) return;
    this.#remove(request);
    this.#onDropped(request);
    request.reject(error);
  }

  /** Rejects all requests with `error`. */
  close(error: unknown): void {
    this.#sweeper?.cancel();
    const all = this.#requests.filter(isAwaited);
    this.#requests = [];
    this.#first = 0;
    this.#size = 0;
    this.#bytes = 0;
    for (const waiting of all) {
      waiting.isAwaited = false;
      waiting.reject(error);
    }
  }

  #find(id: bigint): WaitingRequest | undefined {
    const requests = this.#requests;
    let low = this.#first;
    let high = requests.length;
    if (requests[low]?.id === id) return requests[low];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((requests[middle] as WaitingRequest).id < id) low = middle + 1;
      else high = middle;
    }
    const found = requests[low];
    return found?.id === id && found.isAwaited ? found : undefined;
  }

  #remove(request: WaitingRequest): void {
    request.isAwaited = false;
    this.#size--;
    this.#bytes -= request.entry.length;
    this.#takenBytes += request.entry.length;
    const requests = this.#requests;
    while (this.#first < requests.length && requests[this.#first]?.isAwaited === false) {
      requests[this.#first++] = undefined;
    }
    const isShort = requests.length <= 2 * this.#size + MAX_TAKEN;
    if (isShort && this.#takenBytes <= MAX_TAKEN_BYTES) return;
    this.#requests = requests.filter(isAwaited);
    this.#first = 0;
    this.#takenBytes = 0;
  }

  #sweep(): void {
    const latestStart = this.#clock.monotonicMillis() - this.#timeoutMillis;
    for (;;) {
      const oldest = this.#requests[this.#first];
      if (oldest === undefined || oldest.startedMillis > latestStart) break;
      this.#remove(oldest);
      oldest.reject(this.#timeoutError(oldest));
    }
    if (this.#size > 0) return;
    this.#sweeper?.cancel();
    this.#sweeper = undefined;
  }
}

function isAwaited(request: WaitingRequest | undefined): request is WaitingRequest {
  return request?.isAwaited === true;
}

/**
 * Generates request ids that differ from those of other members and of earlier runs of this member,
 * unless the clock was set back. An id consists of 16 bits of the member id, 40 bits of the time in
 * milliseconds and an 8-bit counter that carries into the time (etcd: pkg/idutil/id.go). etcd reads
 * the clock only at startup. Here the time part follows the clock, so the ids in the log show when
 * each request was sent.
 */
export class RequestIdGenerator {
  readonly #prefix: bigint;
  readonly #wallMillis: () => number;
  #lastMillis = Number.NEGATIVE_INFINITY;
  #wasBehind = false;
  /** The monotonic time until which {@link nextAt} does not read the wall clock again. */
  #freshUntil = Number.NEGATIVE_INFINITY;
  #next = 0n;

  /** @param wallMillis returns the wall-clock time */
  constructor(memberId: bigint, wallMillis: () => number) {
    this.#prefix = (memberId & 0xffffn) << MEMBER_SHIFT;
    this.#wallMillis = wallMillis;
  }

  next(): bigint {
    const millis = Math.floor(this.#wallMillis());
    if (millis > this.#lastMillis) {
      this.#lastMillis = millis;
      const earliest = this.#prefix | ((BigInt(millis) & TIME_MASK) << TIME_SHIFT);
      if (earliest > this.#next) this.#next = earliest;
    }
    // Ids never go back, so they have a wrong time while the clock is behind an earlier reading.
    // They then count on as etcd's do, in which no reader of the log sees a time: the counter
    // overflows once, and is never low.
    const isBehind = millis < this.#lastMillis - EXACT_MILLIS;
    if (isBehind && !this.#wasBehind) this.#next += 1n << TIME_SHIFT;
    if (isBehind) this.#next |= HIGH_COUNTER;
    this.#wasBehind = isBehind;
    return this.#count();
  }

  /** Like {@link next}, but cheaper for a caller that knows the monotonic time. */
  nextAt(monotonicMillis: number): bigint {
    if (monotonicMillis < this.#freshUntil) return this.#count();
    this.#freshUntil = monotonicMillis + CLOCK_REUSE_MILLIS;
    return this.next();
  }

  #count(): bigint {
    this.#next = BigInt.asUintN(64, this.#next + 1n);
    return this.#next;
  }

  /** Returns an id for a lease. It is positive, because lease ids are signed. */
  nextLeaseId(): bigint {
    return this.next() & (ID_MASK >> 1n);
  }
}

/** Maximum amount by which a member's clock is assumed to have been ahead. */
const MAX_CLOCK_ERROR_MILLIS = DAY;

/**
 * Returns the time in the id of a request, or undefined if the request has no id. The id contains
 * only the lowest bits of the time, which repeat after 35 years. The result is the latest time with
 * these bits that is at most a day after `nowMillis`.
 */
export function requestTimeOf(id: bigint, nowMillis: number): number | undefined {
  if (id === 0n) return undefined;
  const low = Number((id >> TIME_SHIFT) & TIME_MASK);
  const span = Number(TIME_MASK) + 1;
  const times = Math.floor((nowMillis + MAX_CLOCK_ERROR_MILLIS - low) / span);
  return times < 0 ? undefined : low + times * span;
}

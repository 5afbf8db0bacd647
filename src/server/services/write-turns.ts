import { AsyncResource } from 'node:async_hooks';
import { FairQueue } from '../../base/fair-queue.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { accountOf, type ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { CallContext } from '../../protocol/grpc/transport.js';
import { etcdError } from '../../protocol/proto/errors.js';

/** Number of writes that may be on their way through the log while several clients write. */
export const WINDOW_WRITES = 1024;
/** This many bytes cost as much as one write. Smaller writes are only counted, not measured. */
const WRITE_BYTES = 4096;
/** Total size of the larger writes that may be on their way while several clients write. */
export const WINDOW_BYTES: number = WINDOW_WRITES * WRITE_BYTES;
/** A single writer has a window that is this many times as large. */
export const SOLE_WRITER_FACTOR = 4;
/** For how long the window stays narrow after two clients have written, in ms. */
const CONTENDED_MILLIS = 10_000;
/** A small write does not queue if its client has at most this many requests in progress. */
const MODEST_REQUESTS = 2;
/** Estimated time of the main thread for one write or {@link WRITE_BYTES} bytes, in ms. */
const WRITE_MILLIS = 0.01;

/** The member whose log the writes go through; see `LocalMember`. */
export interface WritingMember {
  readonly clock: Pick<Clock, 'monotonicMillis'>;
  /** Number of proposals that were not applied yet. */
  readonly pendingRequests: number;
  readonly requestTimeoutMillis: number;
}

interface WaitingWrite {
  readonly account: ClientAccount;
  readonly bytes: number;
  /** Monotonic time after which the write is refused, in ms. */
  readonly lateMillis: number;
  readonly propose: () => PromiseLike<unknown>;
  /** The write may be proposed during another call, but belongs to the trace of its own. */
  readonly scope: AsyncResource;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * Divides the log among the clients of a member. The log serves entries in order, so only a window
 * of writes is passed to it. The others wait here, and their clients take turns by cost. The
 * clients' shares of the memory limit the number of waiting writes.
 */
export class WriteTurns {
  readonly #member: WritingMember;
  readonly #waiting = new FairQueue<WaitingWrite>();
  /** Number and size of the unfinished writes that were started by {@link run}. */
  #running = 0;
  #runningBytes = 0;
  #lastWriter: ClientAccount | undefined;
  /** Whether two clients have written since {@link #advance} last ran. */
  #isContended = false;
  #contendedUntil = Number.NEGATIVE_INFINITY;

  constructor(member: WritingMember) {
    this.#member = member;
  }

  /** Whether a write may be proposed at once, without {@link run}. Allocates nothing. */
  admits(context: CallContext, bytes: number): boolean {
    if (bytes > WRITE_BYTES) return false;
    const account = accountOf(context);
    if (this.#waiting.size > 0 || !this.#isWithin(1)) {
      const isModest = account.openRequests <= MODEST_REQUESTS && !this.#waiting.has(account);
      if (!isModest || this.#member.pendingRequests >= 2 * SOLE_WRITER_FACTOR * WINDOW_WRITES) {
        return false;
      }
    }
    this.#noteWriter(account);
    account.busyMillis += WRITE_MILLIS;
    return true;
  }

  /**
   * Calls `propose` when it is the client's turn.
   * @throws EtcdError RequestTooManyRequests if that takes too long; nothing was proposed then
   */
  run<T>(context: CallContext, bytes: number, propose: () => PromiseLike<T>): Promise<T> {
    const { clock, requestTimeoutMillis } = this.#member;
    const account = accountOf(context);
    const now = clock.monotonicMillis();
    const lateMillis = Math.min(
      now + requestTimeoutMillis,
      context.deadlineMillis ?? Number.POSITIVE_INFINITY,
    );
    this.#noteWriter(account);
    return new Promise<unknown>((resolve, reject) => {
      const scope = new AsyncResource('Write');
      this.#waiting.push(account, { account, bytes, lateMillis, propose, scope, resolve, reject });
      this.#advance(now);
    }) as Promise<T>;
  }

  #noteWriter(account: ClientAccount): void {
    if (this.#lastWriter === account) return;
    this.#isContended ||= this.#lastWriter?.isGone === false;
    this.#lastWriter = account;
  }

  #isWithin(windows: number): boolean {
    return (
      Math.max(this.#member.pendingRequests, this.#running) < windows * WINDOW_WRITES &&
      this.#runningBytes < windows * WINDOW_BYTES
    );
  }

  #advance(now: number): void {
    if (this.#isContended) this.#contendedUntil = now + CONTENDED_MILLIS;
    this.#isContended = false;
    const windows = now < this.#contendedUntil ? 1 : SOLE_WRITER_FACTOR;
    // Only the end of a running write calls this method again, so one must always be running.
    while (this.#running === 0 || this.#isWithin(windows)) {
      const write = this.#waiting.shift();
      if (write === undefined) return;
      if (write.account.isGone) {
        write.reject(etcdError('ContextCanceled'));
      } else if (now > write.lateMillis) {
        write.account.refusals++;
        write.reject(etcdError('RequestTooManyRequests'));
      } else {
        this.#start(write);
      }
    }
  }

  #start({ account, bytes, propose, scope, resolve, reject }: WaitingWrite): void {
    const cost = 1 + bytes / WRITE_BYTES;
    this.#waiting.charge(cost);
    account.busyMillis += cost * WRITE_MILLIS;
    this.#running++;
    this.#runningBytes += bytes;
    void new Promise((settle) => settle(scope.runInAsyncScope(propose)))
      .then(resolve, reject)
      .then(() => {
        this.#running--;
        this.#runningBytes -= bytes;
        if (this.#waiting.size > 0) this.#advance(this.#member.clock.monotonicMillis());
      });
  }
}

import { AsyncResource } from 'node:async_hooks';
import { Deferred, type Receiver } from '../../base/deferred.js';
import { FairQueue } from '../../base/fair-queue.js';
import { inMicrotask } from '../../base/microtask.js';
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
/**
 * The share of the window that remains while a modest client writes beside a flood. Its write waits
 * for the batch before it and travels in the next one, so those batches must be short.
 */
export const MODEST_WRITER_FACTOR: number = 1 / 16;
/** For how long the window stays that narrow after a write of a modest client, in ms. */
export const MODEST_MILLIS = 1000;
/** Meanwhile a write that fills that window is followed by a rest of at most this many ms. */
const MAX_REST_MILLIS = 50;
/** For how long the window stays narrow after two clients have written, in ms. */
const CONTENDED_MILLIS = 10_000;
/** A small write does not queue if its client has at most this many requests in progress. */
const MODEST_REQUESTS = 2;
/** Estimated time of the main thread for one write or {@link WRITE_BYTES} bytes, in ms. */
const WRITE_MILLIS = 0.01;

/** The member whose log the writes go through; see `LocalMember`. */
export interface WritingMember {
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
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
  readonly result: Receiver<unknown>;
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
  #modestUntil = Number.NEGATIVE_INFINITY;
  /** When each client last had to wait for its turn. */
  readonly #waitedMillis = new WeakMap<ClientAccount, number>();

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
      this.#noteModest(account);
    }
    this.#noteWriter(account);
    account.busyMillis += WRITE_MILLIS;
    return true;
  }

  /**
   * Calls `propose` when it is the client's turn.
   * @throws EtcdError RequestTooManyRequests if that takes too long; nothing was proposed then
   */
  run<T>(context: CallContext, bytes: number, propose: () => PromiseLike<T>): PromiseLike<T> {
    const { clock, requestTimeoutMillis } = this.#member;
    const account = accountOf(context);
    const now = clock.monotonicMillis();
    const lateMillis = Math.min(
      now + requestTimeoutMillis,
      context.deadlineMillis ?? Number.POSITIVE_INFINITY,
    );
    this.#noteWriter(account);
    const result = new Deferred<T>();
    const scope = new AsyncResource('Write');
    this.#waiting.push(account, { account, bytes, lateMillis, propose, scope, result });
    this.#advance(now);
    if (this.#waiting.size > 0) this.#waitedMillis.set(account, now);
    return result;
  }

  #noteWriter(account: ClientAccount): void {
    if (this.#lastWriter === account) return;
    this.#isContended ||= this.#lastWriter?.isGone === false;
    this.#lastWriter = account;
  }

  /** A flooding client has few requests in progress, too, right after a batch of responses. */
  #noteModest(account: ClientAccount): void {
    const now = this.#member.clock.monotonicMillis();
    const waited = this.#waitedMillis.get(account) ?? Number.NEGATIVE_INFINITY;
    if (now - waited > CONTENDED_MILLIS) this.#modestUntil = now + MODEST_MILLIS;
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
    const usual = now < this.#contendedUntil ? 1 : SOLE_WRITER_FACTOR;
    const windows = now < this.#modestUntil ? MODEST_WRITER_FACTOR : usual;
    // Only the end of a running write calls this method again, so one must always be running.
    while (this.#running === 0 || this.#isWithin(windows)) {
      const write = this.#waiting.shift();
      if (write === undefined) return;
      if (write.account.isGone) {
        write.result.reject(etcdError('ContextCanceled'));
      } else if (now > write.lateMillis) {
        write.account.refusals++;
        write.result.reject(etcdError('RequestTooManyRequests'));
      } else {
        this.#start(write, now);
      }
    }
  }

  #start(write: WaitingWrite, now: number): void {
    const { account, bytes, propose, scope, result } = write;
    const cost = 1 + bytes / WRITE_BYTES;
    this.#waiting.charge(cost);
    account.busyMillis += cost * WRITE_MILLIS;
    this.#running++;
    this.#runningBytes += bytes;
    // The answer goes out at once, so that it keeps its place among those of writes that did not
    // wait. The next writes start later, when no entry is being applied.
    const end = (): void => inMicrotask(() => this.#end(bytes, now));
    const receiver: Receiver<unknown> = {
      resolve: (value) => {
        result.resolve(value);
        end();
      },
      reject: (error) => {
        result.reject(error);
        end();
      },
    };
    try {
      const proposal = scope.runInAsyncScope(propose);
      if (proposal instanceof Deferred) proposal.passTo(receiver);
      else proposal.then(receiver.resolve, receiver.reject);
    } catch (error) {
      this.#running--;
      this.#runningBytes -= bytes;
      result.reject(error);
    }
  }

  #end(bytes: number, startedMillis: number): void {
    const { clock } = this.#member;
    const now = clock.monotonicMillis();
    if (now >= this.#modestUntil || bytes < MODEST_WRITER_FACTOR * WINDOW_BYTES) {
      this.#release(bytes, now);
      return;
    }
    // The disk cannot put a small write before large ones, so leave it free for half of the time.
    const restMillis = Math.min(now - startedMillis, MAX_REST_MILLIS);
    clock.setTimer(restMillis, () => this.#release(bytes, clock.monotonicMillis()));
  }

  #release(bytes: number, now: number): void {
    this.#running--;
    this.#runningBytes -= bytes;
    if (this.#waiting.size > 0) this.#advance(now);
  }
}

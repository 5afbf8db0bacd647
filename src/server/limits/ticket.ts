import type { Clock, Timer } from '../../base/platform/time/clock.js';
import type { CallContext } from '../../protocol/grpc/transport.js';
import { etcdError } from '../../protocol/proto/errors.js';
import type { Allowance, Waiter } from './rule.js';

/** Maximum number of requests that wait for one allowance. Further requests are refused at once. */
export const MAX_QUEUED = 1000;

type TicketClock = Pick<Clock, 'monotonicMillis' | 'setTimer'>;
type TicketCall = Pick<CallContext, 'account' | 'signal'>;

/**
 * The passage of one request through the allowances that apply to it.
 *
 * A request takes from all of them at once, or from none. While it waits for a narrow rule, it
 * therefore holds nothing of a wide rule that other requests need.
 */
export class Ticket implements Waiter {
  readonly #clock: TicketClock;
  readonly #call: TicketCall;
  readonly #allowances: readonly Allowance[];
  readonly #requestBytes: number;
  /** The allowances that were charged, with the advance for the response. */
  readonly #charged: (readonly [Allowance, number])[] = [];
  /** The allowance in whose queue the request is. */
  #blocker: Allowance | undefined;
  #waitingSince: number | undefined;
  #timeout: Timer | undefined;
  #resolve: () => void = () => {};
  #reject: (error: unknown) => void = () => {};

  constructor(
    clock: TicketClock,
    call: TicketCall,
    allowances: readonly Allowance[],
    requestBytes: number,
  ) {
    this.#clock = clock;
    this.#call = call;
    this.#allowances = allowances;
    this.#requestBytes = requestBytes;
  }

  /**
   * Returns undefined if the request may start now, or else a promise that resolves when it may.
   * Call {@link end} after a request that has started.
   */
  enter(): Promise<void> | undefined {
    const now = this.#clock.monotonicMillis();
    for (const allowance of this.#allowances) allowance.references++;
    const blocker = this.#allowances.find((each) => each.queue.size > 0 || blocks(each, now));
    if (blocker === undefined) {
      this.#begin(now);
      return undefined;
    }
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      this.#waitFor(blocker, now);
    });
  }

  end(responseBytes: number): void {
    const now = this.#clock.monotonicMillis();
    for (const [allowance, advance] of this.#charged) allowance.end(advance, responseBytes, now);
    this.#release();
    for (const [allowance] of this.#charged) serveQueue(allowance, this.#clock);
  }

  proceed(): void {
    this.#leaveQueue();
    // A write must not be executed for a client that no longer waits for it.
    if (this.#call.signal.aborted) {
      this.#fail(etcdError('ContextCanceled'));
      return;
    }
    const now = this.#clock.monotonicMillis();
    const blocker = this.#allowances.find((each) => blocks(each, now));
    if (blocker !== undefined) {
      this.#waitFor(blocker, now);
      return;
    }
    this.#begin(now);
    this.#resolve();
  }

  #begin(now: number): void {
    for (const allowance of this.#allowances) {
      const { rule } = allowance;
      const wait = rule.settings.onlyCounts ? allowance.waitMillis(now) : 0;
      if (wait > rule.settings.maxWaitMillis) {
        rule.refused++;
        continue;
      }
      if (wait > 0) rule.delayed++;
      this.#charged.push([allowance, allowance.begin(this.#requestBytes, now)]);
    }
  }

  #waitFor(blocker: Allowance, now: number): void {
    const isFirstWait = this.#waitingSince === undefined;
    this.#waitingSince ??= now;
    const left = this.#waitingSince + blocker.rule.settings.maxWaitMillis - now;
    if (left <= 0 || blocker.queue.size >= MAX_QUEUED) {
      this.#refuse(blocker);
      return;
    }
    if (isFirstWait) blocker.rule.delayed++;
    this.#blocker = blocker;
    blocker.queue.add(this);
    this.#timeout = this.#clock.setTimer(left, () => {
      this.#leaveQueue();
      this.#refuse(blocker);
    });
    if (blocker.queue.size === 1) awaitTokens(blocker, this.#clock, blocker.waitMillis(now));
  }

  #leaveQueue(): void {
    const blocker = this.#blocker;
    this.#timeout?.cancel();
    blocker?.queue.delete(this);
    if (blocker?.queue.size === 0) blocker.timer?.cancel();
  }

  #refuse({ rule }: Allowance): void {
    rule.refused++;
    const { account } = this.#call;
    if (account !== undefined) account.refusals++;
    this.#fail(etcdError('RequestTooManyRequests'));
  }

  #fail(error: unknown): void {
    this.#release();
    this.#reject(error);
  }

  #release(): void {
    for (const allowance of this.#allowances) allowance.references--;
  }
}

function blocks(allowance: Allowance, now: number): boolean {
  return !allowance.rule.settings.onlyCounts && allowance.waitMillis(now) > 0;
}

/** Lets the waiting requests proceed as far as the allowance goes. */
function serveQueue(allowance: Allowance, clock: TicketClock): void {
  for (const waiter of allowance.queue) {
    const wait = allowance.waitMillis(clock.monotonicMillis());
    if (wait > 0) {
      awaitTokens(allowance, clock, wait);
      return;
    }
    waiter.proceed();
  }
}

/** If the wait is infinite, the end of a request serves the queue. */
function awaitTokens(allowance: Allowance, clock: TicketClock, waitMillis: number): void {
  allowance.timer?.cancel();
  if (!Number.isFinite(waitMillis)) return;
  // No request waits longer, and a timer cannot be arbitrarily long.
  const millis = Math.ceil(Math.min(waitMillis, allowance.rule.settings.maxWaitMillis));
  allowance.timer = clock.setTimer(millis, () => serveQueue(allowance, clock));
}

import type { Clock } from '../../../base/platform/time/clock.js';
import type { ClientAccount } from '../../../protocol/grpc/clients/client-account.js';
import type { MemoryWaiter } from '../../../protocol/grpc/clients/memory-budget.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';

/**
 * Maximum number of large responses that are built at the same time; others wait. As many again may
 * be built for clients that have no other one being built.
 */
const MAX_GROWING = 4;
/** Maximum number of requests of one client that wait for memory; further ones are refused. */
const MAX_WAITING = 1000;
/** Maximum time in ms that a request waits for memory before it is refused. */
const MAX_WAIT_MILLIS = 20_000;

/** Thrown to make a read start again: an older read needs its memory, or the store was replaced. */
export const BEGIN_AGAIN = Symbol('begin again');

interface Waiter {
  readonly share: Share;
  /** Whether the request waits until no other response is being built. */
  readonly isAlone: boolean;
  readonly admit: () => void;
}

/** The waiting requests of one client, in order. */
interface Line extends MemoryWaiter {
  readonly waiters: Waiter[];
}

/** The memory reserved for one large response, from its first row until it has been sent. */
export interface ResponseShare {
  /**
   * Reserves memory as the response grows. Returns undefined if the memory is available now.
   * Otherwise returns a promise that resolves once it is available. The promise rejects after a
   * timeout, or if the call is aborted.
   * @throws BEGIN_AGAIN; RpcError ResourceExhausted if the response can never fit
   */
  growTo(bytes: number): Promise<void> | undefined;
  /**
   * Must be called when the response is complete. Its memory stays reserved until {@link release}.
   */
  finish(): void;
  /** Must be called when the response was sent or cancelled. */
  release(): void;
}

/**
 * Charges large responses to their clients. The requests of a client that has used up its share
 * wait in order, and are refused after a timeout; other clients go ahead. Several responses are
 * built at the same time. Only the oldest may grow beyond its client's share, up to the whole
 * budget. The others then release their memory and start again, so they cannot block each other.
 */
export class ResponseMemory {
  readonly #clock: Pick<Clock, 'setTimer'>;
  /** Responses being built, the oldest first. */
  readonly #growing: Share[] = [];
  /** The clients with waiting requests, in the order in which they are served next. */
  readonly #lines = new Map<ClientAccount, Line>();

  constructor(clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock;
  }

  /**
   * Reserves memory for a complete response. Returns undefined if the client has no room for it, or
   * if other requests have to be served first.
   */
  take(account: ClientAccount, bytes: number): ResponseShare | undefined {
    const isBehind = this.#lines.size > 0 && this.#lines.has(account);
    if (isBehind || !account.hasRoomFor(bytes) || this.#growing[0]?.isWaiting) return undefined;
    const share = new Share(this, account);
    share.add(bytes);
    share.finish();
    return share;
  }

  /**
   * Waits until another large response may be built.
   * @param isAlone whether to wait until no other response is being built
   * @throws RpcError ResourceExhausted; the signal's abort reason
   */
  async begin(
    account: ClientAccount,
    signal: AbortSignal,
    isAlone: boolean,
  ): Promise<ResponseShare> {
    signal.throwIfAborted();
    const share = new Share(this, account, signal);
    if (this.#lines.size === 0 && this.#hasPlace(account, isAlone) && account.hasRoomFor(0)) {
      this.#growing.push(share);
      return share;
    }
    const line = this.#lineOf(account);
    const { waiters } = line;
    if (waiters.length >= MAX_WAITING)
      throw exhausted(account, 'too many large requests are waiting');
    const admitted = this.#wait(share, (admit) => {
      const waiter = { share, isAlone, admit };
      waiters.push(waiter);
      return () => {
        waiters.splice(waiters.indexOf(waiter), 1);
        if (waiters.length > 0) return;
        this.#lines.delete(account);
        account.stopWaiting(line);
      };
    });
    this.#advance();
    try {
      await admitted;
    } catch (error) {
      // The next request of this client may need less.
      this.#advance();
      throw error;
    }
    return share;
  }

  /** Outside of this class, only {@link Share} may call this method and the next one. */
  grow(share: Share, bytes: number): Promise<void> | undefined {
    const { account } = share;
    const { budget } = account;
    if (share.bytes + bytes > budget.capacity) {
      const limit = `${budget.capacity} bytes`;
      throw exhausted(
        account,
        `the response does not fit into ${limit}; read fewer keys at a time`,
      );
    }
    const [oldest] = this.#growing;
    if (share !== oldest) {
      if (oldest?.isWaiting || !account.hasRoomFor(share.bytes + bytes)) throw BEGIN_AGAIN;
    } else if (bytes > budget.freeBytes) {
      return this.#wait(share, (admit) => {
        const resume = (): void => {
          share.add(bytes);
          admit();
          this.#advance();
        };
        const waiter = { hasRoom: () => bytes <= budget.freeBytes, resume };
        share.isWaiting = true;
        account.waitForMemory(waiter);
        return () => {
          share.isWaiting = false;
          account.stopWaiting(waiter);
        };
      });
    }
    share.add(bytes);
    return undefined;
  }

  finish(share: Share): void {
    const index = this.#growing.indexOf(share);
    if (index < 0) return;
    this.#growing.splice(index, 1);
    this.#advance();
  }

  #lineOf(account: ClientAccount): Line {
    let line = this.#lines.get(account);
    if (line === undefined) {
      line = { waiters: [], hasRoom: () => account.hasRoomFor(0), resume: () => this.#advance() };
      this.#lines.set(account, line);
    }
    return line;
  }

  #hasPlace(account: ClientAccount, isAlone: boolean): boolean {
    const growing = this.#growing;
    if (isAlone || growing[0]?.isWaiting) return growing.length === 0;
    if (growing.length < MAX_GROWING) return true;
    return growing.length < 2 * MAX_GROWING && growing.every((share) => share.account !== account);
  }

  /** Starts the waiting requests that now fit into the limits, one for each client in turn. */
  #advance(): void {
    // A line that is added again during the loop moves to the end.
    for (const [account, line] of this.#lines) {
      const [first] = line.waiters;
      if (first === undefined) continue;
      if (!line.hasRoom()) {
        account.waitForMemory(line);
      } else if (this.#hasPlace(account, first.isAlone)) {
        this.#growing.push(first.share);
        first.admit();
        if (this.#lines.delete(account)) this.#lines.set(account, line);
      } else if (first.isAlone && this.#growing.every((share) => share.account !== account)) {
        // Start nothing else, or the responses of other clients would keep this one waiting.
        return;
      }
    }
  }

  /** @param enqueue adds the callback to a queue, and returns a function that removes it */
  #wait({ account, signal }: Share, enqueue: (admit: () => void) => () => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = enqueue(() => end(resolve));
      const onAbort = (): void => end(() => reject(signal?.reason));
      const timer = this.#clock.setTimer(MAX_WAIT_MILLIS, () => {
        end(() => reject(exhausted(account, 'other large responses take all the memory')));
      });
      const end = (settle: () => void): void => {
        timer.cancel();
        signal?.removeEventListener('abort', onAbort);
        leave();
        settle();
      };
      signal?.addEventListener('abort', onAbort, { once: true });
    });
  }
}

class Share implements ResponseShare {
  bytes = 0;
  /** Whether the response is waiting for memory to grow. */
  isWaiting = false;
  readonly account: ClientAccount;
  readonly signal: AbortSignal | undefined;
  readonly #memory: ResponseMemory;
  #isFinished = false;

  constructor(memory: ResponseMemory, account: ClientAccount, signal?: AbortSignal) {
    this.#memory = memory;
    this.account = account;
    this.signal = signal;
  }

  add(bytes: number): void {
    this.bytes += bytes;
    this.account.hold(bytes);
  }

  growTo(bytes: number): Promise<void> | undefined {
    return bytes <= this.bytes ? undefined : this.#memory.grow(this, bytes - this.bytes);
  }

  /** From now on it depends on the client how long the memory is held. */
  finish(): void {
    this.#isFinished = true;
    this.account.hold(-this.bytes);
    this.account.holdUnread(this.bytes);
    this.#memory.finish(this);
  }

  release(): void {
    if (this.#isFinished) this.account.holdUnread(-this.bytes);
    else this.account.hold(-this.bytes);
    this.bytes = 0;
    this.#memory.finish(this);
  }
}

function exhausted(account: ClientAccount, text: string): RpcError {
  account.refusals++;
  return new RpcError(GrpcCode.ResourceExhausted, `etcdkit: ${text}`);
}

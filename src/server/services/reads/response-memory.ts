import { memoryLimit } from '../../../base/platform/process/memory-limit.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { GrpcCode, RpcError } from '../../../protocol/proto/errors.js';

/** Fraction of the machine's or container's memory that large responses may use in total. */
const MEMORY_SHARE = 0.5;
/** Maximum number of large responses that are built at the same time; others wait. */
const MAX_GROWING = 4;
/** Maximum number of requests that wait for memory; further ones are refused. */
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
 * Limits the total memory of all large responses. Requests wait for memory in order, and are
 * refused after a timeout. Several responses are built at the same time; if memory runs short, only
 * the oldest continues. The others release their memory and start again, so they cannot block each
 * other.
 */
export class ResponseMemory {
  readonly capacity: number;
  readonly #clock: Pick<Clock, 'setTimer'>;
  #usedBytes = 0;
  /** Responses being built, the oldest first. */
  readonly #growing: Share[] = [];
  readonly #line: Waiter[] = [];

  constructor(clock: Pick<Clock, 'setTimer'>, capacity: number = defaultCapacity()) {
    this.#clock = clock;
    this.capacity = capacity;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /**
   * Reserves memory for a complete response. Returns undefined if there is not enough memory, or if
   * other requests are waiting for memory.
   */
  take(bytes: number): ResponseShare | undefined {
    const isFull = this.#usedBytes + bytes > this.capacity;
    if (isFull || this.#line.length > 0 || this.#growing[0]?.isWaiting) return undefined;
    const share = new Share(this);
    this.add(share, bytes);
    return share;
  }

  /**
   * Waits until another large response may be built.
   * @param isAlone whether to wait until no other response is being built
   * @throws RpcError ResourceExhausted; the signal's abort reason
   */
  async begin(signal: AbortSignal, isAlone: boolean): Promise<ResponseShare> {
    signal.throwIfAborted();
    const share = new Share(this, signal);
    if (this.#line.length === 0 && this.#admits(isAlone)) {
      this.#growing.push(share);
      return share;
    }
    if (this.#line.length >= MAX_WAITING) throw exhausted('too many large requests are waiting');
    await this.#wait(signal, (admit) => {
      const waiter = { share, isAlone, admit };
      this.#line.push(waiter);
      return () => this.#line.splice(this.#line.indexOf(waiter), 1);
    });
    return share;
  }

  /** Outside of this class, only {@link Share} may call this method and the following ones. */
  add(share: Share, bytes: number): void {
    this.#usedBytes += bytes;
    share.bytes += bytes;
  }

  grow(share: Share, bytes: number): Promise<void> | undefined {
    if (share.bytes + bytes > this.capacity) {
      const limit = `${this.capacity} bytes`;
      throw exhausted(`the response does not fit into ${limit}; read fewer keys at a time`);
    }
    const [oldest] = this.#growing;
    const hasRoom = this.#usedBytes + bytes <= this.capacity;
    if (share !== oldest && (!hasRoom || oldest?.isWaiting)) throw BEGIN_AGAIN;
    if (hasRoom) {
      this.add(share, bytes);
      return undefined;
    }
    return this.#wait(share.signal, (admit) => {
      share.wanted = bytes;
      share.admit = admit;
      return () => {
        share.admit = undefined;
      };
    });
  }

  finish(share: Share): void {
    const index = this.#growing.indexOf(share);
    if (index < 0) return;
    this.#growing.splice(index, 1);
    this.#advance();
  }

  release(share: Share): void {
    this.#usedBytes -= share.bytes;
    share.bytes = 0;
    this.finish(share);
    this.#advance();
  }

  #admits(isAlone: boolean): boolean {
    const growing = this.#growing.length;
    return growing < (isAlone ? 1 : MAX_GROWING) && this.#usedBytes < this.capacity;
  }

  /** Resumes the waiting requests that now fit into the limits. */
  #advance(): void {
    const [oldest] = this.#growing;
    if (oldest?.admit !== undefined && this.#usedBytes + oldest.wanted <= this.capacity) {
      this.add(oldest, oldest.wanted);
      oldest.admit();
    }
    while (!this.#growing[0]?.isWaiting) {
      const [first] = this.#line;
      if (first === undefined || !this.#admits(first.isAlone)) return;
      this.#growing.push(first.share);
      first.admit();
    }
  }

  /** @param enqueue adds the callback to a queue, and returns a function that removes it */
  #wait(
    signal: AbortSignal | undefined,
    enqueue: (admit: () => void) => () => void,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const leave = enqueue(() => end(resolve));
      const onAbort = (): void => end(() => reject(signal?.reason));
      const timer = this.#clock.setTimer(MAX_WAIT_MILLIS, () => {
        end(() => reject(exhausted('other large responses take all the memory')));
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
  /** Amount of memory that the response is waiting for, in bytes. */
  wanted = 0;
  admit: (() => void) | undefined;
  readonly signal: AbortSignal | undefined;
  readonly #memory: ResponseMemory;

  constructor(memory: ResponseMemory, signal?: AbortSignal) {
    this.#memory = memory;
    this.signal = signal;
  }

  get isWaiting(): boolean {
    return this.admit !== undefined;
  }

  growTo(bytes: number): Promise<void> | undefined {
    return bytes <= this.bytes ? undefined : this.#memory.grow(this, bytes - this.bytes);
  }

  finish(): void {
    this.#memory.finish(this);
  }

  release(): void {
    this.#memory.release(this);
  }
}

function exhausted(text: string): RpcError {
  return new RpcError(GrpcCode.ResourceExhausted, `etcdkit: ${text}`);
}

function defaultCapacity(): number {
  return Math.floor(MEMORY_SHARE * memoryLimit());
}

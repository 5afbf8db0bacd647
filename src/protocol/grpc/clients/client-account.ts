import { nodeClock } from '../../../base/platform/time/node-clock.js';
import { MemoryBudget, type MemoryWaiter } from './memory-budget.js';

/** Estimated memory of a request in progress, without its message, in bytes. */
const REQUEST_BYTES = 1024;
/** Every client may have this many bytes of requests, and as many of watchers, at any time. */
const MIN_SHARE_BYTES = 256 * 1024;
/**
 * While the budget is not exceeded, a client may have this fraction of it for requests, and as much
 * for watchers. One very large response therefore causes no refusals.
 */
const GUARANTEED_SHARE = 1 / 16;

/** The connection of a client. */
export interface ClientLink {
  /** Remote address as `host:port`; `@` for a unix socket. */
  readonly address: string;
  /** Returns the number of bytes that were read and written so far, if the connection knows it. */
  movedBytes(): number;
  /** Breaks the connection. */
  destroy(): void;
}

/**
 * What one client uses of a server. A client is one connection.
 *
 * A client's share of the memory is half of what is free (a dynamic threshold, as in the shared
 * buffers of network switches). One client can thus take a third of the budget, two clients a
 * quarter each, and so on, and some memory always remains for the next client.
 */
export class ClientAccount {
  /** Identifies the client among those of one server. */
  readonly id: number;
  readonly link: ClientLink;
  readonly budget: MemoryBudget<ClientAccount>;
  /** The user of the latest call that had one. */
  user = '';
  /** Common name of the client's verified certificate; undefined if it has none. */
  commonName: string | undefined;
  /** Number of unary calls so far. */
  requests = 0;
  /** Number of HTTP/2 frames received so far. */
  frames = 0;
  /** Number of unary calls in progress. */
  openRequests = 0;
  watchers = 0;
  /** Time that the main thread has spent on this client, in ms. Partly estimated. */
  busyMillis = 0;
  /** Number of requests and watchers that were refused because of a limit. */
  refusals = 0;
  /** Whether the connection has ended or is being broken. */
  isGone = false;
  /** Called when {@link bufferedBytes} has changed. */
  onBuffered: (() => void) | undefined;
  #heldBytes = 0;
  #unreadBytes = 0;
  #bufferedBytes = 0;
  #requestBytes = 0;
  #watcherBytes = 0;
  #movedBytes = 0;

  constructor(id: number, link: ClientLink, budget: MemoryBudget<ClientAccount>) {
    this.id = id;
    this.link = link;
    this.budget = budget;
  }

  /** Remote address as `host:port`; `@` for a unix socket. */
  get address(): string {
    return this.link.address;
  }

  /** All memory that the client holds. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  /** The part of {@link heldBytes} that is freed only if the client reads, or goes on sending. */
  get unreadBytes(): number {
    return this.#unreadBytes;
  }

  /**
   * The part of {@link unreadBytes} that was taken without asking for room: unfinished requests,
   * and data that is queued in the connection.
   */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /** Bytes that the client has sent and received so far. */
  get movedBytes(): number {
    return this.#movedBytes + this.link.movedBytes();
  }

  /** Counts traffic that {@link link} does not know about. */
  moved(bytes: number): void {
    this.#movedBytes += bytes;
  }

  /** Adds to {@link heldBytes}. Here and in the next methods, a negative number frees memory. */
  hold(bytes: number): void {
    this.#heldBytes += bytes;
    this.budget.add(bytes);
  }

  /** Adds to {@link unreadBytes}. */
  holdUnread(bytes: number): void {
    this.#unreadBytes += bytes;
    this.hold(bytes);
  }

  /** Adds to {@link bufferedBytes}. */
  holdBuffered(bytes: number): void {
    this.#bufferedBytes += bytes;
    this.holdUnread(bytes);
    this.onBuffered?.();
  }

  /** Counts a unary call whose request has `bytes` bytes, until {@link endRequest}. */
  beginRequest(bytes: number): void {
    this.requests++;
    this.openRequests++;
    this.#requestBytes += REQUEST_BYTES + bytes;
    this.hold(REQUEST_BYTES + bytes);
  }

  endRequest(bytes: number): void {
    this.openRequests--;
    this.#requestBytes -= REQUEST_BYTES + bytes;
    this.hold(-REQUEST_BYTES - bytes);
  }

  /** Whether the requests in progress are within the client's share. */
  get hasRoomForRequests(): boolean {
    return this.#isWithinShare(this.#requestBytes);
  }

  /** Counts a watcher. Returns false, and counts a refusal, if the client's share is used up. */
  addWatcher(bytes: number): boolean {
    if (!this.#isWithinShare(this.#watcherBytes + bytes)) {
      this.refusals++;
      return false;
    }
    this.watchers++;
    this.#watcherBytes += bytes;
    this.hold(bytes);
    return true;
  }

  removeWatchers(count: number, bytes: number): void {
    this.watchers -= count;
    this.#watcherBytes -= bytes;
    this.hold(-bytes);
  }

  /**
   * Whether another `bytes` bytes of responses are within the client's share. A message that is
   * larger than any share fits when most of the budget is free.
   */
  hasRoomFor(bytes: number): boolean {
    const { capacity, freeBytes } = this.budget;
    return this.#unreadBytes + Math.min(bytes, capacity / 8) <= freeBytes / 2;
  }

  waitForMemory(waiter: MemoryWaiter): void {
    this.budget.wait(waiter, this);
  }

  stopWaiting(waiter: MemoryWaiter): void {
    this.budget.stopWaiting(waiter);
  }

  #isWithinShare(bytes: number): boolean {
    if (bytes <= MIN_SHARE_BYTES) return true;
    const { capacity, freeBytes } = this.budget;
    return freeBytes >= 0 && bytes <= Math.max(freeBytes / 2, GUARANTEED_SHARE * capacity);
  }
}

/** The account of calls that come from no connection. It has no limits. */
const INTERNAL = new ClientAccount(
  0,
  { address: '', movedBytes: () => 0, destroy: () => {} },
  new MemoryBudget(nodeClock, Number.POSITIVE_INFINITY, () => {}),
);

/** Returns the account to which a call is charged. */
export function accountOf(call: { readonly account?: ClientAccount | undefined }): ClientAccount {
  return call.account ?? INTERNAL;
}

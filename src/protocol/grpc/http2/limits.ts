/** Limits on what one connection may use. */

/** Receive window of a stream, in bytes. It holds four requests of the default maximum size. */
export const STREAM_WINDOW_BYTES: number = 8 * 1024 * 1024;
/** Receive window of a connection, bytes. */
export const CONNECTION_WINDOW_BYTES: number = 2 ** 30;
/** Maximum size of a header list in bytes, as defined in RFC 7541, section 4.1. */
export const MAX_HEADER_LIST_BYTES: number = 64 * 1024;
/**
 * Maximum size of an encoded header block, bytes. It need not exceed MAX_HEADER_LIST_BYTES, because
 * HPACK encoding makes a header list smaller.
 */
export const MAX_HEADER_BLOCK_BYTES: number = 64 * 1024;
/** Maximum number of CONTINUATION frames in one header block. */
export const MAX_CONTINUATIONS = 64;
/** Estimated memory of an open stream, bytes. */
export const STREAM_BYTES = 2048;
/** Maximum total memory for open streams, incomplete requests and queued responses, in bytes. */
export const MAX_HELD_BYTES: number = 512 * 1024 * 1024;

/** Returns what replaces {@link MAX_HELD_BYTES} if all clients share `budgetBytes` of memory. */
export function maxHeldBytes(budgetBytes: number): number {
  return Math.min(MAX_HELD_BYTES, budgetBytes / 2);
}

/**
 * Maximum number of queued requests per connection. Requests are queued until the client has read
 * enough of its responses. Further requests are refused with REFUSED_STREAM, after which clients
 * retry.
 */
export const MAX_WAITING_STREAMS = 10_000;
/**
 * Maximum total body size of the queued requests, in bytes. Once it is reached, further requests
 * are refused.
 */
export const MAX_WAITING_BYTES: number = 64 * 1024 * 1024;
/**
 * When the socket has buffered this many bytes, further response data waits in the queue of its
 * HTTP/2 stream.
 */
export const SOCKET_FULL_BYTES: number = 256 * 1024;
/** When the socket has buffered this many bytes, the server stops reading from the client. */
export const SOCKET_CHOKED_BYTES: number = 1024 * 1024;
/** How long a closing connection may take to deliver the last frames, ms. */
export const LINGER_MILLIS = 1000;
/** How long an HTTP client may keep sending its request body after the response, in ms. */
export const LATE_BODY_MILLIS = 250;

/** Period to which the next three limits apply, ms. */
const BUDGET_SPAN_MILLIS = 10_000;
/**
 * Maximum number of frames that cause work and carry no data: SETTINGS, PING, PRIORITY, empty DATA,
 * unknown types. Each DATA or HEADERS frame that the server sends raises the limit by one, because
 * clients in Go, Java and C++ send a PING with each round trip of data to measure the bandwidth.
 */
export const MAX_IDLE_FRAMES = 10_000;
/**
 * Maximum number of streams that the client resets before a response could have reached it. Clients
 * do this occasionally, when the caller gives up at once. The count also includes streams that the
 * server resets after a client error.
 */
export const MAX_HASTY_RESETS = 20_000;
/**
 * Maximum number of streams that the client resets after a response could have reached it. A client
 * whose deadlines are too short for a busy server resets all its requests, so the limit is above
 * the rate at which a member can start requests.
 */
export const MAX_RESETS = 200_000;

/** Counts events and detects when there are too many of them in one period. */
export class RateBudget {
  readonly #limit: number;
  #spanStart = Number.NEGATIVE_INFINITY;
  #count = 0;

  constructor(limit: number) {
    this.#limit = limit;
  }

  /**
   * Counts an event. Returns false if there were too many in this period.
   * @param earned number of earlier events to subtract from the count
   */
  spend(nowMillis: number, earned = 0): boolean {
    if (nowMillis - this.#spanStart > BUDGET_SPAN_MILLIS) {
      this.#spanStart = nowMillis;
      this.#count = 0;
    }
    this.#count = Math.max(this.#count - earned, 0) + 1;
    return this.#count <= this.#limit;
  }
}

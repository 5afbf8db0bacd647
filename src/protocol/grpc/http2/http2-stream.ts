import { STREAM_WINDOW_BYTES } from './limits.js';
import type { SendQueue } from './send-queue.js';

/** The body length of a request whose length is not checked. */
export const NO_LENGTH = -1;

/** One HTTP/2 stream: the state and methods that the connection needs. */
export abstract class Http2Stream {
  readonly id: number;
  /** Whether the client has ended its side. */
  remoteEnded = false;
  /** Whether the stream has ended. Nothing may be written to it then. */
  isClosed = false;
  /** Body bytes that `content-length` still announces, or {@link NO_LENGTH}. */
  announcedBytes: number = NO_LENGTH;
  /** Bytes that the client may still send. */
  receiveWindow: number = STREAM_WINDOW_BYTES;
  /**
   * Bytes that the server may still send. Negative if the client has reduced the initial window.
   */
  sendWindow: number;
  /** Data that waits for flow control or for the socket; undefined if no data is waiting. */
  queue: SendQueue | undefined;

  constructor(id: number, sendWindow: number) {
    this.id = id;
    this.sendWindow = sendWindow;
  }

  /**
   * Counts received body bytes. Returns false if the body contradicts `content-length` (RFC 9113,
   * section 8.1.1).
   */
  countBody(bytes: number, isEnd: boolean): boolean {
    if (this.announcedBytes === NO_LENGTH) return true;
    this.announcedBytes -= bytes;
    return isEnd ? this.announcedBytes === 0 : this.announcedBytes >= 0;
  }

  /** Starts the timer for the stream's deadline, if it has a deadline and no timer yet. */
  watchDeadline(): void {}

  /**
   * Whether to keep the client from sending more data, for example because the received data has
   * not been read yet.
   */
  abstract get isHolding(): boolean;
  /** Handles bytes `start` to `end` of a DATA frame. They are valid only during the call. */
  abstract receive(bytes: Buffer, start: number, end: number): void;
  /** Called when the client has ended its side, after all its data. */
  abstract receiveEnd(): void;
  /** Called when some of the queued data was written. */
  abstract wrote(): void;
  /** Called once when the stream has ended, successfully or not. */
  abstract close(): void;
}

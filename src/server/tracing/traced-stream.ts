import type { CallContext, ServerStream } from '../../protocol/grpc/transport.js';

/** Follows the messages of a stream. */
export interface StreamFollower {
  /**
   * Called for each request message; must call `deliver`, which passes the message to the handler.
   */
  received(message: Buffer, deliver: () => void): void;
  /** Called before each response message is sent. */
  sent?(message: Uint8Array): void;
}

/** A stream that shows each message to a {@link StreamFollower} before passing it on. */
export class TracedStream implements ServerStream {
  readonly #inner: ServerStream;
  readonly #follower: StreamFollower;

  constructor(inner: ServerStream, follower: StreamFollower) {
    this.#inner = inner;
    this.#follower = follower;
  }

  get context(): CallContext {
    return this.#inner.context;
  }

  onMessage(listener: (message: Buffer) => void): void {
    this.#inner.onMessage((message) => {
      this.#follower.received(message, () => listener(message));
    });
  }

  onHalfClose(listener: () => void): void {
    this.#inner.onHalfClose(listener);
  }

  onClose(listener: () => void): void {
    this.#inner.onClose(listener);
  }

  onDrain(listener: () => void): void {
    this.#inner.onDrain(listener);
  }

  send(message: Uint8Array, rest?: Buffer): boolean {
    this.#follower.sent?.(message);
    return this.#inner.send(message, rest);
  }

  end(error?: unknown): void {
    this.#inner.end(error);
  }
}

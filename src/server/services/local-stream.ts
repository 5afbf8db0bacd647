import type { CallContext, ServerStream } from '../../protocol/grpc/transport.js';

/** Number of queued responses at which `send` returns false, so that the service pauses. */
const QUEUE_HIGH = 16;
/** Size of the unread responses at which `send` returns false, bytes. */
const QUEUE_HIGH_BYTES = 128 * 1024;

/**
 * A stream whose client runs in this process. Iterate over it to read the responses. The iteration
 * ends when the stream is closed, or when the service ends it. If the service fails, the iteration
 * throws its error.
 */
export class LocalStream implements ServerStream {
  readonly context: CallContext;
  readonly #outer: AbortSignal | undefined;
  readonly #abort = new AbortController();
  readonly #closeOnAbort = (): void => this.close();
  readonly #closeListeners: (() => void)[] = [];
  #onMessage: ((message: Buffer) => void) | undefined;
  #onHalfClose: () => void = () => {};
  #onDrain: () => void = () => {};
  #queue: Uint8Array[] = [];
  #unreadBytes = 0;
  #full = false;
  #closed = false;
  #error: unknown;
  #wake: () => void = () => {};

  /** @param signal closes the stream when aborted */
  constructor(context: Omit<CallContext, 'signal'>, signal: AbortSignal | undefined) {
    this.context = { ...context, signal: this.#abort.signal };
    this.#outer = signal;
    signal?.addEventListener('abort', this.#closeOnAbort, { once: true });
  }

  /** Sends a request to the service. */
  request(message: Buffer): void {
    if (!this.#closed) this.#onMessage?.(message);
  }

  /** Tells the service that no more requests will follow. */
  halfClose(): void {
    if (!this.#closed) this.#onHalfClose();
  }

  onMessage(listener: (message: Buffer) => void): void {
    this.#onMessage = listener;
  }

  onHalfClose(listener: () => void): void {
    this.#onHalfClose = listener;
  }

  onClose(listener: () => void): void {
    if (this.#closed) listener();
    else this.#closeListeners.push(listener);
  }

  onDrain(listener: () => void): void {
    this.#onDrain = listener;
  }

  send(first: Uint8Array, rest?: Buffer): boolean {
    const message = rest === undefined ? first : Buffer.concat([first, rest]);
    if (this.#closed) return false;
    this.#queue.push(message);
    this.#hold(message.length);
    this.#full ||= this.#queue.length >= QUEUE_HIGH || this.#unreadBytes >= QUEUE_HIGH_BYTES;
    this.#wake();
    return !this.#full;
  }

  end(error?: unknown): void {
    if (this.#closed) return;
    this.#error = error;
    this.close();
  }

  /** Closes the stream from the client's side. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#outer?.removeEventListener('abort', this.#closeOnAbort);
    this.#abort.abort();
    for (const listener of this.#closeListeners) listener();
    this.#wake();
  }

  #hold(bytes: number): void {
    this.#unreadBytes += bytes;
    this.context.account?.holdBuffered(bytes);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    try {
      for (;;) {
        const batch = this.#queue;
        this.#queue = [];
        for (const message of batch) {
          yield message;
          this.#hold(-message.length);
        }
        if (this.#queue.length > 0) continue;
        if (this.#closed) break;
        if (this.#full) {
          this.#full = false;
          this.#onDrain();
          continue;
        }
        await new Promise<void>((resolve) => {
          this.#wake = resolve;
        });
      }
    } finally {
      this.close();
      this.#hold(-this.#unreadBytes);
    }
    if (this.#error !== undefined) throw this.#error;
  }
}

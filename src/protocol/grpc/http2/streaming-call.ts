import { GrpcCode } from '../../proto/errors.js';
import type { CallContext, FramedMessages, ServerStream, StreamHandler } from '../transport.js';
import { Http2Call } from './http2-call.js';

/** `send` returns false when this many bytes of a stream are unsent. */
const SEND_QUEUE_HIGH_BYTES = 128 * 1024;
/** A full stream calls `onDrain` when this many unsent bytes are left. */
const SEND_QUEUE_LOW_BYTES = 64 * 1024;

const ignore = (): void => {};

export class StreamingCall extends Http2Call implements ServerStream {
  readonly #handle: StreamHandler;
  readonly #closeListeners: (() => void)[] = [];
  #onMessage: ((message: Buffer) => void) | undefined;
  #onHalfClose: () => void = ignore;
  #onDrain: () => void = ignore;
  /** Messages that arrived before a listener was set; the flow-control window limits their size. */
  #undelivered: Buffer[] = [];
  #isHalfClosed = false;
  #isFull = false;

  constructor(handle: StreamHandler, ...rest: ConstructorParameters<typeof Http2Call>) {
    super(...rest);
    this.#handle = handle;
  }

  get context(): CallContext {
    return this;
  }

  protected get isListening(): boolean {
    return !this.answered && !this.isClosed;
  }

  protected get truncationCode(): GrpcCode {
    return GrpcCode.Internal;
  }

  get isHolding(): boolean {
    return this.answered || this.#undelivered.length > 0;
  }

  onMessage(listener: (message: Buffer) => void): void {
    this.#onMessage = listener;
    const waiting = this.#undelivered;
    if (waiting.length === 0) return;
    this.#undelivered = [];
    for (const message of waiting) listener(message);
    if (this.#isHalfClosed) this.#onHalfClose();
    this.connection.replenish(this);
  }

  onHalfClose(listener: () => void): void {
    this.#onHalfClose = listener;
    if (this.#isHalfClosed && this.#undelivered.length === 0) listener();
  }

  onClose(listener: () => void): void {
    if (this.isClosed) listener();
    else this.#closeListeners.push(listener);
  }

  onDrain(listener: () => void): void {
    this.#onDrain = listener;
  }

  send(message: Uint8Array, rest?: Buffer): boolean {
    if (this.answered || this.isClosed || !this.sendMessage(message, rest)) return false;
    this.#isFull ||= this.unsentBytes >= SEND_QUEUE_HIGH_BYTES;
    return !this.#isFull;
  }

  sendFramed(messages: FramedMessages): boolean {
    if (this.answered || this.isClosed || !this.sendFramedMessages(messages)) return false;
    this.#isFull ||= this.unsentBytes >= SEND_QUEUE_HIGH_BYTES;
    return !this.#isFull;
  }

  end(error?: unknown): void {
    if (error === undefined) this.succeed();
    else this.fail(error);
  }

  override wrote(): void {
    if (!this.#isFull || this.unsentBytes > SEND_QUEUE_LOW_BYTES) return;
    this.#isFull = false;
    if (this.answered) return;
    try {
      this.#onDrain();
    } catch (error) {
      this.fail(error);
    }
  }

  override close(): void {
    super.close();
    for (const listener of this.#closeListeners) listener();
  }

  protected opened(): void {
    this.runChecks();
    this.#handle(this);
  }

  protected deliver(message: Buffer): void {
    this.observer.received(message.length);
    if (this.#onMessage === undefined || this.#undelivered.length > 0) {
      this.#undelivered.push(message);
    } else {
      this.#onMessage(message);
    }
  }

  protected halfClosed(): void {
    this.#isHalfClosed = true;
    if (this.#undelivered.length === 0) this.#onHalfClose();
  }
}

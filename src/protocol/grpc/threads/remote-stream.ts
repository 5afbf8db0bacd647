import { EMPTY_BYTES } from '../../../base/bytes.js';
import { inMicrotask } from '../../../base/microtask.js';
import { GrpcCode, RpcError } from '../../proto/errors.js';
import { MESSAGE_PREFIX_BYTES } from '../framing/message-prefix.js';
import { STREAM_WINDOW_BYTES } from '../http2/limits.js';
import type { CallContext, FramedMessages, ServerStream } from '../transport.js';
import { RecordKind } from './records.js';
import { RemoteCall } from './remote-call.js';

/** `send` returns false when this many bytes of a stream are waiting to be sent to the client. */
const UNSENT_HIGH_BYTES = 128 * 1024;
/** A full stream calls `onDrain` when this many unsent bytes are left. */
const UNSENT_LOW_BYTES = 64 * 1024;

const ignore = (): void => {};

/** A stream whose connection another thread serves. */
export class RemoteStream extends RemoteCall implements ServerStream {
  readonly #closeListeners: (() => void)[] = [];
  #onMessage: ((message: Buffer) => void) | undefined;
  #onHalfClose: () => void = ignore;
  #onDrain: () => void = ignore;
  /** Messages that arrived before a listener was set. */
  #undelivered: Buffer[] = [];
  #undeliveredBytes = 0;
  #isHalfClosed = false;
  #isClosed = false;
  #unsentBytes = 0;
  #isFull = false;

  get context(): CallContext {
    return this;
  }

  run(): void {
    const { method } = this.served;
    if (method.kind === 'unary') throw new Error(`${method.path} is no stream`);
    this.#attempt(() => {
      this.runChecks();
      method.handle(this);
    });
  }

  onMessage(listener: (message: Buffer) => void): void {
    this.#onMessage = listener;
    const waiting = this.#undelivered;
    if (waiting.length === 0) return;
    this.#undelivered = [];
    this.#undeliveredBytes = 0;
    for (const message of waiting) listener(message);
    if (this.#isHalfClosed) this.#onHalfClose();
  }

  onHalfClose(listener: () => void): void {
    this.#onHalfClose = listener;
    if (this.#isHalfClosed && this.#undelivered.length === 0) listener();
  }

  onClose(listener: () => void): void {
    if (this.#isClosed) listener();
    else this.#closeListeners.push(listener);
  }

  onDrain(listener: () => void): void {
    this.#onDrain = listener;
  }

  send(message: Uint8Array, rest: Buffer = EMPTY_BYTES): boolean {
    if (this.isOver) return false;
    const length = message.length + rest.length;
    try {
      this.checkSize({ length });
    } catch (error) {
      this.end(error);
      return false;
    }
    this.served.observer.sent(length);
    this.environment.records.add(RecordKind.Send, this.number, 0, 0, 0, message, rest);
    return this.#count(length);
  }

  sendFramed({ bytes, count }: FramedMessages): boolean {
    if (this.isOver) return false;
    this.served.observer.sent(bytes.length - count * MESSAGE_PREFIX_BYTES, count);
    this.environment.records.add(RecordKind.SendFramed, this.number, count, 0, 0, bytes);
    return this.#count(bytes.length);
  }

  end(error?: unknown): void {
    if (this.isOver) return;
    this.finish(error);
    inMicrotask(() => this.#close());
  }

  /** Called for each request message. */
  receive(message: Buffer): void {
    if (this.isOver) return;
    this.served.observer.received(message.length);
    if (this.#onMessage !== undefined && this.#undelivered.length === 0) {
      this.#attempt(() => this.#onMessage?.(message));
      return;
    }
    this.#undelivered.push(message);
    this.#undeliveredBytes += message.length;
    if (this.#undeliveredBytes <= STREAM_WINDOW_BYTES) return;
    this.end(new RpcError(GrpcCode.ResourceExhausted, 'etcdkit: too many messages wait'));
  }

  /** Called when the client has ended its side. */
  halfClose(): void {
    if (this.isOver) return;
    this.#isHalfClosed = true;
    if (this.#undelivered.length === 0) this.#attempt(this.#onHalfClose);
  }

  /** Called when the connection thread has written another `bytes` bytes to the client. */
  written(bytes: number): void {
    this.#unsentBytes -= bytes;
    if (!this.#isFull || this.#unsentBytes > UNSENT_LOW_BYTES) return;
    this.#isFull = false;
    if (!this.isOver) this.#attempt(this.#onDrain);
  }

  override gone(code: GrpcCode): void {
    if (this.isOver) return;
    super.gone(code);
    this.finish();
    this.#close();
  }

  #count(bytes: number): boolean {
    this.#unsentBytes += bytes;
    this.#isFull ||= this.#unsentBytes >= UNSENT_HIGH_BYTES;
    return !this.#isFull;
  }

  /** Calls the service. If it throws, the stream ends with the status of the error. */
  #attempt(call: () => void): void {
    try {
      call();
    } catch (error) {
      this.end(error);
    }
  }

  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    for (const listener of this.#closeListeners) listener();
  }
}

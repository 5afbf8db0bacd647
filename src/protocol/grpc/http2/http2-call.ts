import { copyOf } from '../../../base/bytes.js';
import type { Clock, Timer } from '../../../base/platform/time/clock.js';
import { etcdError, GrpcCode, RpcError, type RpcStatus, statusOf } from '../../proto/errors.js';
import type { ClientAccount } from '../clients/client-account.js';
import {
  checkPrefix,
  GZIP,
  MESSAGE_PREFIX_BYTES,
  type MessageRules,
} from '../framing/message-prefix.js';
import { lateError } from '../late-error.js';
import type { MethodObserver, RpcCheck, ServedMethod } from '../rpc-observer.js';
import {
  type CallMetadata,
  type FramedMessages,
  type IdentifiedCall,
  LargeMessage,
  type ResponseMessage,
} from '../transport.js';
import { DISTANT_MILLIS, type DistantDeadlines } from './distant-deadlines.js';
import { Http2Stream } from './http2-stream.js';
import { checkEncoding, MessageAssembler } from './message-assembler.js';
import { MessageCompressor } from './message-compressor.js';
import type { RequestHead } from './request-head.js';
import { errorTrailers, OK_TRAILERS } from './response-headers.js';
import type { ResponseWriter } from './response-writer.js';

/** Longest delay that a Node timer supports, milliseconds. Longer deadlines get no timer. */
const MAX_TIMER_MILLIS = 2 ** 31 - 1;

const OK: RpcStatus = { code: GrpcCode.OK, message: '' };

/** Dependencies that all calls of a transport share. */
export interface CallEnvironment {
  readonly clock: Clock;
  readonly checks: readonly RpcCheck[];
  /** Message limits for calls without compression. */
  readonly rules: MessageRules;
  /** Maximum size of a response message, bytes. */
  readonly maxSendBytes: number;
}

/** The interface between a connection and its calls. */
export interface CallConnection {
  /** Remote address as `host:port`; `@` for a unix socket, as Go prints it. */
  readonly peer: string;
  /** Local address in the same format. */
  readonly local: string;
  /** Common name of the client's verified certificate. */
  readonly commonName: string | undefined;
  readonly account: ClientAccount;
  /** Maximum memory of the connection, in bytes. */
  readonly maxHeldBytes: number;
  readonly writer: ResponseWriter;
  readonly deadlines: Pick<DistantDeadlines, 'note'>;
  openCalls: number;
  /** Memory used by incomplete requests, in bytes. */
  heldBytes: number;
  /** Reopens the flow-control window of a stream that can accept data again. */
  replenish(stream: Http2Stream): void;
}

/** Common part of unary and streaming calls: context, messages, deadline, status. */
export abstract class Http2Call extends Http2Stream implements IdentifiedCall {
  readonly deadlineMillis: number | undefined;
  username = '';
  protected readonly connection: CallConnection;
  protected readonly environment: CallEnvironment;
  protected readonly head: RequestHead;
  protected readonly observer: MethodObserver;
  /** Whether the status was sent. A call that ends without a status counts as cancelled. */
  protected answered = false;
  #started = 0;
  #headersSent = false;
  #handled = false;
  #cancelled = false;
  #expired = false;
  #timer: Timer | undefined;
  #abort: AbortController | undefined;
  #assembler: MessageAssembler | undefined;
  /** Absent if the client does not compress its requests. */
  readonly #compressor: MessageCompressor | undefined;
  /** The response, if its memory must be released after sending. */
  #large: LargeMessage | undefined;

  constructor(
    id: number,
    head: RequestHead,
    served: ServedMethod,
    connection: CallConnection,
    environment: CallEnvironment,
  ) {
    super(id, connection.writer.initialWindow);
    this.head = head;
    this.observer = served.observer;
    this.connection = connection;
    this.environment = environment;
    this.#compressor =
      head.encoding === GZIP
        ? new MessageCompressor((bytes) => connection.writer.holdUncompressed(bytes))
        : undefined;
    const { timeoutMillis } = head;
    this.deadlineMillis =
      timeoutMillis === undefined ? undefined : environment.clock.monotonicMillis() + timeoutMillis;
  }

  /** Starts the call. The connection must already have registered the call. */
  start(): void {
    const { head } = this;
    this.connection.openCalls++;
    this.#started = this.observer.started(this);
    const { timeoutMillis } = head;
    if (timeoutMillis !== undefined) {
      if (timeoutMillis < DISTANT_MILLIS) this.#expireAfter(timeoutMillis);
      else this.connection.deadlines.note();
    }
    try {
      checkEncoding(head.encoding);
      this.opened();
    } catch (error) {
      this.fail(error);
    }
  }

  override watchDeadline(): void {
    if (this.deadlineMillis === undefined || this.#timer !== undefined || this.answered) return;
    const rest = this.deadlineMillis - this.environment.clock.monotonicMillis();
    if (rest <= MAX_TIMER_MILLIS) this.#expireAfter(rest);
  }

  get method(): string {
    return this.head.path;
  }

  get metadata(): CallMetadata {
    return this.head.metadata;
  }

  get peer(): string {
    return this.connection.peer;
  }

  get account(): ClientAccount {
    return this.connection.account;
  }

  get local(): string {
    return this.connection.local;
  }

  get commonName(): string | undefined {
    return this.connection.commonName;
  }

  identified(username: string): void {
    this.username = username;
  }

  /**
   * Created on first use: few handlers need it, and creating an AbortController takes longer than
   * serving an RPC that does nothing.
   */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#cancelled) this.#abort.abort(this.#cancelReason());
    }
    return this.#abort.signal;
  }

  /**
   * Called when the call starts. If it throws, the call is refused with the status of the error.
   */
  protected abstract opened(): void;
  /** Handles a request message. If it throws, the call ends with the status of the error. */
  protected abstract deliver(message: Buffer): void;
  /** Called when the client has ended its side and all its messages were delivered. */
  protected abstract halfClosed(): void;
  /**
   * Status code of a call whose last message is incomplete. As in Go's gRPC library, the code
   * differs between unary and streaming calls.
   */
  protected abstract get truncationCode(): GrpcCode;
  /** Whether the call still accepts messages. */
  protected abstract get isListening(): boolean;

  receive(bytes: Buffer, start: number, end: number): void {
    try {
      const position = this.#receiveWhole(bytes, start, end);
      if (position < end && this.isListening) this.#receiveParts(bytes, position, end);
    } catch (error) {
      this.fail(error);
    }
  }

  receiveEnd(): void {
    if (this.answered || !this.isListening) return;
    try {
      if (this.#assembler?.hasPrefix) throw new RpcError(this.truncationCode, 'unexpected EOF');
      this.halfClosed();
    } catch (error) {
      this.fail(error);
    }
  }

  wrote(): void {}

  close(): void {
    this.isClosed = true;
    this.#compressor?.cancel();
    this.#timer?.cancel();
    this.connection.writer.drop(this);
    this.#large?.release();
    this.#dropParts();
    this.#finish(GrpcCode.Canceled);
    if (this.answered || this.#cancelled) return;
    this.#cancelled = true;
    this.#abort?.abort(this.#cancelReason());
  }

  /** Bytes of messages that were not written to the connection yet. */
  protected get unsentBytes(): number {
    return (this.queue?.bytes ?? 0) + (this.#compressor?.waitingBytes ?? 0);
  }

  protected runChecks(): void {
    for (const check of this.environment.checks) check(this);
  }

  /** Sends one message. Returns false if it is too large; the call has then ended with an error. */
  protected sendMessage(message: Uint8Array, rest?: Buffer): boolean {
    const { writer } = this.connection;
    if (!this.#maySend({ length: message.length + (rest?.length ?? 0) })) return false;
    if (!this.#headersSent) writer.headers(this.id, this.head.messageHeaders, 0);
    this.#headersSent = true;
    if (this.#compressor !== undefined) {
      const pieces = rest === undefined ? [message] : [message, rest];
      this.#compressor.add(pieces, true, (compressed) => {
        writer.messageInPieces(this, compressed);
        this.wrote();
      });
    } else if (rest === undefined) {
      writer.message(this, message);
    } else {
      const length = message.length + rest.length;
      writer.messageInPieces(this, { pieces: [message, rest], length });
    }
    return true;
  }

  /** Like {@link sendMessage}, for several messages with prefixes. */
  protected sendFramedMessages({ bytes, count }: FramedMessages): boolean {
    if (this.#compressor !== undefined || bytes.length > this.environment.maxSendBytes) {
      for (let at = 0; at < bytes.length;) {
        const start = at + MESSAGE_PREFIX_BYTES;
        at = start + bytes.readUInt32BE(at + 1);
        if (!this.sendMessage(bytes.subarray(start, at))) return false;
      }
      return true;
    }
    const { writer } = this.connection;
    this.observer.sent(bytes.length - count * MESSAGE_PREFIX_BYTES, count);
    if (!this.#headersSent) writer.headers(this.id, this.head.messageHeaders, 0);
    this.#headersSent = true;
    writer.data(this, bytes);
    return true;
  }

  /** Sends the only response message of a call, and its status. */
  protected sendReply(message: ResponseMessage): void {
    if (message instanceof LargeMessage) {
      this.#sendLarge(message);
      return;
    }
    if (this.answered || this.isClosed || !this.#maySend(message)) return;
    this.#answer(GrpcCode.OK);
    const { writer } = this.connection;
    const headers = this.head.messageHeaders;
    if (this.#compressor === undefined) {
      writer.reply(this, headers, message);
      return;
    }
    this.#compressor.add([message], true, (compressed) => {
      writer.replyInPieces(this, headers, compressed, true);
    });
  }

  #sendLarge(message: LargeMessage): void {
    if (this.answered || this.isClosed || !this.#maySend(message)) {
      message.release();
      return;
    }
    this.#answer(GrpcCode.OK);
    this.#large = message;
    const { writer } = this.connection;
    const headers = this.head.messageHeaders;
    if (this.#compressor === undefined) {
      writer.replyInPieces(this, headers, message, false);
      return;
    }
    this.#compressor.add(message.pieces, false, (compressed) => {
      this.#large = message.withPieces(compressed.pieces, compressed.length);
      writer.replyInPieces(this, headers, compressed, false);
    });
  }

  protected sendStatus(status: RpcStatus): void {
    if (this.answered || this.isClosed) return;
    this.#answer(status.code);
    const { writer } = this.connection;
    const trailers = status.code === GrpcCode.OK ? OK_TRAILERS : errorTrailers(status);
    if (!this.#headersSent) {
      writer.trailers(this, Buffer.concat([this.head.responseHeaders, trailers]));
    } else if (this.#compressor === undefined) {
      writer.trailers(this, trailers);
    } else {
      this.#compressor.afterAll(() => {
        if (!this.isClosed) writer.trailers(this, trailers);
      });
    }
  }

  protected succeed(): void {
    this.sendStatus(OK);
  }

  /** Ends the call with the status of an error. */
  protected fail(error: unknown): void {
    this.sendStatus(statusOf(error));
  }

  #maySend({ length }: Pick<ResponseMessage, 'length'>): boolean {
    const { maxSendBytes } = this.environment;
    if (length > maxSendBytes) {
      const text = `grpc: trying to send message larger than max (${length} vs. ${maxSendBytes})`;
      this.fail(new RpcError(GrpcCode.ResourceExhausted, text));
      return false;
    }
    this.observer.sent(length);
    return true;
  }

  #answer(code: GrpcCode): void {
    this.answered = true;
    this.#timer?.cancel();
    this.#dropParts();
    this.#finish(code);
  }

  #finish(code: GrpcCode): void {
    if (this.#handled) return;
    this.#handled = true;
    this.connection.openCalls--;
    this.observer.handled(code, this.#started);
  }

  /** Delivers the complete messages in this frame. Returns the position after the last message. */
  #receiveWhole(bytes: Buffer, start: number, end: number): number {
    if (this.#assembler !== undefined) return start;
    const rules = this.#rules();
    let position = start;
    while (end - position >= MESSAGE_PREFIX_BYTES && this.isListening) {
      const next = position + MESSAGE_PREFIX_BYTES + checkPrefix(bytes, position, rules);
      if (next > end || bytes[position] !== 0) break;
      // Copy the message: a reference would keep the whole received chunk in memory.
      const message = copyOf(bytes, position + MESSAGE_PREFIX_BYTES, next);
      position = next;
      this.deliver(message);
    }
    return position;
  }

  #receiveParts(bytes: Buffer, start: number, end: number): void {
    this.#assembler ??= new MessageAssembler(this.#rules());
    const assembler = this.#assembler;
    const { connection } = this;
    for (let position = start; position < end && this.isListening;) {
      const before = assembler.heldBytes;
      position = assembler.push(bytes, position, end);
      connection.heldBytes += assembler.heldBytes - before;
      if (connection.heldBytes > connection.maxHeldBytes) throw tooManyParts(connection);
      if (!assembler.isComplete) return;
      // Subtract before `take`, which throws if the message cannot be decompressed.
      connection.heldBytes -= assembler.heldBytes;
      const message = assembler.take();
      this.deliver(message);
    }
    if (!assembler.isInside) this.#assembler = undefined;
  }

  #rules(): MessageRules {
    const { rules } = this.environment;
    const { encoding } = this.head;
    return encoding === '' ? rules : { maxBytes: rules.maxBytes, encoding };
  }

  #dropParts(): void {
    if (this.#assembler === undefined) return;
    this.connection.heldBytes -= this.#assembler.heldBytes;
    this.#assembler = undefined;
  }

  #expireAfter(millis: number): void {
    const { clock } = this.environment;
    this.#timer = clock.setTimer(Math.max(Math.ceil(millis), 0), () => {
      // Node counts timers from the beginning of an event-loop turn, so they may fire early.
      const rest = (this.deadlineMillis ?? 0) - clock.monotonicMillis();
      if (rest > 0) this.#expireAfter(rest);
      else this.#expire();
    });
  }

  /** Ends the call because its deadline has passed, and discards its queued messages. */
  #expire(): void {
    if (this.answered || this.isClosed) return;
    this.#expired = true;
    this.#compressor?.cancel();
    this.connection.writer.drop(this);
    this.#cancelled = true;
    this.sendStatus(statusOf(lateError(this.head.path)));
    this.#abort?.abort(this.#cancelReason());
  }

  #cancelReason(): RpcError {
    return etcdError(this.#expired ? 'ContextDeadlineExceeded' : 'ContextCanceled');
  }
}

function tooManyParts({ account }: CallConnection): RpcError {
  account.refusals++;
  const text = 'etcdkit: too many incomplete requests on one connection';
  return new RpcError(GrpcCode.ResourceExhausted, text);
}

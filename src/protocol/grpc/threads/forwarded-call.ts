import { GrpcCode, RpcError } from '../../proto/errors.js';
import { type CallConnection, type CallEnvironment, Http2Call } from '../http2/http2-call.js';
import type { RequestHead } from '../http2/request-head.js';
import type { ServedMethod } from '../rpc-observer.js';
import type { ResponseMessage } from '../transport.js';
import { RecordKind, type RecordWriter } from './records.js';

/**
 * A stream reports its written bytes to the main thread once at least this many have accumulated.
 */
const WRITTEN_STEP_BYTES = 32 * 1024;
/** A stream postpones that report as long as more than this many of its bytes are unsent. */
const UNSENT_BYTES = 64 * 1024;

/** Passes the calls of this thread to the main thread. */
export interface CallLink {
  readonly records: RecordWriter;
  /** Passes a new call to the main thread, as a record of the given kind. */
  begin(kind: number, call: ForwardedCall, message?: Buffer): void;
}

/** A call that a client made on this thread and that the main thread handles. */
export abstract class ForwardedCall extends Http2Call {
  /** The number that identifies the call in records; set when the call starts. */
  number = 0;
  /** Whether the call has been passed to the main thread. */
  isForwarded = false;
  readonly methodIndex: number;
  protected readonly link: CallLink;

  constructor(
    link: CallLink,
    methodIndex: number,
    id: number,
    head: RequestHead,
    served: ServedMethod,
    connection: CallConnection,
    environment: CallEnvironment,
  ) {
    super(id, head, served, connection, environment);
    this.link = link;
    this.methodIndex = methodIndex;
  }

  get client(): CallConnection {
    return this.connection;
  }

  get request(): RequestHead {
    return this.head;
  }

  /** Ends the call with the status from the main thread. */
  finish(code: GrpcCode, message: string): void {
    this.sendStatus({ code, message });
  }
}

export class ForwardedUnary extends ForwardedCall {
  /** The parts of a large response that have arrived from the main thread. */
  pieces: Buffer[] = [];

  get isHolding(): boolean {
    return this.isForwarded;
  }

  protected get isListening(): boolean {
    return !this.isForwarded && !this.answered;
  }

  protected get truncationCode(): GrpcCode {
    return GrpcCode.Unknown;
  }

  reply(response: ResponseMessage): void {
    this.sendReply(response);
  }

  protected opened(): void {}

  protected deliver(message: Buffer): void {
    this.link.begin(RecordKind.Request, this, message);
  }

  protected halfClosed(): void {
    throw new RpcError(GrpcCode.Unknown, 'EOF');
  }
}

export class ForwardedStream extends ForwardedCall {
  /** Number of bytes from the main thread that no `Written` record has reported yet. */
  #untoldBytes = 0;

  get isHolding(): boolean {
    return this.answered;
  }

  protected get isListening(): boolean {
    return !this.answered && !this.isClosed;
  }

  protected get truncationCode(): GrpcCode {
    return GrpcCode.Internal;
  }

  /** Sends one message, or `count` messages with their prefixes. */
  send(bytes: Buffer, count?: number): void {
    if (!this.isListening) return;
    if (count === undefined) this.sendMessage(bytes);
    else this.sendFramedMessages({ bytes, count });
    this.#untoldBytes += bytes.length;
    this.#tellWritten();
  }

  override wrote(): void {
    this.#tellWritten();
  }

  protected opened(): void {
    this.link.begin(RecordKind.Open, this);
  }

  protected deliver(message: Buffer): void {
    this.link.records.add(RecordKind.Message, this.number, 0, 0, 0, message);
  }

  protected halfClosed(): void {
    this.link.records.add(RecordKind.HalfClose, this.number);
  }

  #tellWritten(): void {
    if (this.#untoldBytes < WRITTEN_STEP_BYTES || this.unsentBytes > UNSENT_BYTES) return;
    if (!this.isListening) return;
    this.link.records.add(RecordKind.Written, this.number, this.#untoldBytes);
    this.#untoldBytes = 0;
  }
}

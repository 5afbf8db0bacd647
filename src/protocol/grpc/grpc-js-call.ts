import type { IncomingHttpHeaders, ServerHttp2Stream } from 'node:http2';
import type { ServerInterceptingCallInterface } from '@grpc/grpc-js';
import { asBuffer } from '../../base/bytes.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { etcdError, GrpcCode, RpcError, type RpcStatus, statusOf } from '../proto/errors.js';
import type { ClientAccount } from './clients/client-account.js';
import { ConnectionMemory } from './clients/connection-memory.js';
import { lateError } from './late-error.js';
import type { PingPolicy } from './ping-policy.js';
import type { MethodObserver, RpcCheck, ServedMethod } from './rpc-observer.js';
import {
  type CallContext,
  type CallMetadata,
  type IdentifiedCall,
  isResponse,
  joinResponse,
  type ResponseMessage,
  type RpcMethod,
  type ServerStream,
  type StreamHandler,
  type UnaryHandler,
  type UnaryRecorder,
} from './transport.js';

/** `send` returns false when this many bytes of a stream are unsent. */
const SEND_QUEUE_HIGH_BYTES = 128 * 1024;
/** A full stream calls `onDrain` when this many unsent bytes are left. */
const SEND_QUEUE_LOW_BYTES = 64 * 1024;

/** Estimated memory of an open call, bytes. */
const STREAM_BYTES = 8 * 1024;

const OK: RpcStatus = { code: GrpcCode.OK, message: '' };

/** State of one HTTP/2 connection, shared by its calls. */
export interface ConnectionState {
  /** Remote address as `host:port`; `@` for a unix socket, as Go prints it. */
  readonly peer: string;
  /** Local address in the same format. */
  readonly local: string;
  /** Common name of the client's verified certificate. */
  readonly commonName: string | undefined;
  readonly account: ClientAccount;
  readonly pings: PingPolicy;
  openCalls: number;
}

/** Dependencies that all calls of a transport share. */
export interface CallEnvironment {
  readonly clock: Clock;
  readonly checks: readonly RpcCheck[];
}

type GrpcCall = ServerInterceptingCallInterface;
type GrpcStatus = Parameters<GrpcCall['sendStatus']>[0];

class HeaderMetadata implements CallMetadata {
  readonly #headers: IncomingHttpHeaders;

  constructor(headers: IncomingHttpHeaders) {
    this.#headers = headers;
  }

  get(name: string): string | undefined {
    const value = this.#headers[name];
    return typeof value === 'string' ? value : value?.[0];
  }
}

/** Common part of unary and streaming calls: context, deadline, status, observation. */
abstract class GrpcJsCall implements IdentifiedCall {
  readonly method: string;
  readonly deadlineMillis: number | undefined;
  username = '';
  protected readonly grpc: GrpcCall;
  protected readonly observer: MethodObserver;
  protected readonly environment: CallEnvironment;
  /** Whether the status was sent. A call that ends without a status counts as cancelled. */
  protected answered = false;
  readonly #connection: ConnectionState;
  readonly #headers: IncomingHttpHeaders;
  readonly #started: number;
  #metadata: CallMetadata | undefined;
  #abort: AbortController | undefined;
  #cancelled = false;
  #expired = false;
  #handled = false;
  readonly #memory: ConnectionMemory;
  #isReleased = false;
  /** Bytes received since the last complete message. */
  #partBytes = 0;
  /** Bytes of messages that were not written to the connection yet. */
  protected unsentBytes = 0;

  constructor(
    served: ServedMethod,
    grpc: GrpcCall,
    connection: ConnectionState,
    headers: IncomingHttpHeaders,
    environment: CallEnvironment,
  ) {
    this.method = served.method.path;
    this.grpc = grpc;
    this.observer = served.observer;
    this.environment = environment;
    this.#connection = connection;
    this.#memory = new ConnectionMemory(connection.account);
    this.#headers = headers;
    const deadline = grpc.getDeadline();
    const { clock } = environment;
    this.deadlineMillis =
      deadline === Number.POSITIVE_INFINITY
        ? undefined
        : Number(deadline) - clock.wallMillis() + clock.monotonicMillis();
    connection.openCalls += 1;
    this.#started = served.observer.started(this);
    // Intercept every status, because grpc-js also ends calls itself (oversized message, deadline).
    const sendStatus = grpc.sendStatus;
    grpc.sendStatus = (status) => {
      if (!this.answered && status.code === GrpcCode.DeadlineExceeded) this.#expired = true;
      const leaving = inGoWords(status, this.method);
      this.#finish(leaving.code as GrpcCode);
      sendStatus.call(grpc, leaving);
    };
  }

  get metadata(): CallMetadata {
    this.#metadata ??= new HeaderMetadata(this.#headers);
    return this.#metadata;
  }

  get peer(): string {
    return this.#connection.peer;
  }

  get account(): ClientAccount {
    return this.#connection.account;
  }

  get local(): string {
    return this.#connection.local;
  }

  get commonName(): string | undefined {
    return this.#connection.commonName;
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

  /** Counts the memory of the call until its HTTP/2 stream is closed. */
  countMemoryOf(stream: ServerHttp2Stream): void {
    // Run before grpc-js, which may find a complete message in the chunk.
    stream.prependListener('data', (chunk: Buffer) => {
      this.#partBytes += chunk.length;
      this.#count();
    });
    stream.once('close', () => {
      this.#isReleased = true;
      this.#memory.set(0);
    });
    this.#count();
  }

  #count(): void {
    if (!this.#isReleased) this.#memory.set(this.#partBytes + this.unsentBytes, STREAM_BYTES);
  }

  protected received(message: Buffer): void {
    this.observer.received(message.length);
    this.#partBytes = 0;
    this.#count();
  }

  protected sendMessage(message: Uint8Array, written: () => void): void {
    const { length } = message;
    this.#connection.pings.forgive();
    this.observer.sent(length);
    this.unsentBytes += length;
    this.#count();
    this.grpc.sendMessage(asBuffer(message), () => {
      this.unsentBytes -= length;
      this.#count();
      written();
    });
  }

  protected sendStatus(status: RpcStatus): void {
    this.answered = true;
    this.#connection.pings.forgive();
    this.grpc.sendStatus({ code: status.code, details: status.message, metadata: null });
  }

  /** Ends the call with the status of an error. */
  protected fail(error: unknown): void {
    const { code, message } = statusOf(error);
    // Replace lone surrogates, which would make the percent-encoding of the status throw.
    this.sendStatus({ code, message: Buffer.from(message).toString() });
  }

  protected runChecks(): void {
    for (const check of this.environment.checks) check(this);
  }

  /** Called when the connection has finished the call, successfully or not. */
  protected closed(): void {
    this.#finish(GrpcCode.Canceled);
    if (this.answered || this.#cancelled) return;
    this.#cancelled = true;
    this.#abort?.abort(this.#cancelReason());
  }

  #finish(code: GrpcCode): void {
    if (this.#handled) return;
    this.#handled = true;
    this.#connection.openCalls -= 1;
    this.observer.handled(code, this.#started);
  }

  #cancelReason(): RpcError {
    return etcdError(this.#expired ? 'ContextDeadlineExceeded' : 'ContextCanceled');
  }
}

type UnaryMethod = Extract<RpcMethod, { kind: 'unary' }>;

export class UnaryCall extends GrpcJsCall {
  readonly #handle: UnaryHandler;
  readonly #recorder: UnaryRecorder | undefined;

  constructor(
    { handle, recorder }: UnaryMethod,
    ...rest: ConstructorParameters<typeof GrpcJsCall>
  ) {
    super(...rest);
    this.#handle = handle;
    this.#recorder = recorder;
    this.grpc.start({
      onReceiveMetadata: () => this.grpc.startRead(),
      onReceiveMessage: (message: Buffer) => this.#receive(message),
      onReceiveHalfClose: () => this.fail(noRequestMessage()),
      onCancel: () => this.closed(),
    });
  }

  /** Only the first message is read; it is the request. */
  #receive(message: Buffer): void {
    this.received(message);
    this.account.beginRequest(message.length);
    const recorder = this.#recorder;
    const started = recorder?.started() ?? 0;
    const reply = (response: ResponseMessage): void => {
      this.account.endRequest(message.length);
      recorder?.answered(this, message, started, response);
      this.#reply(joinResponse(response));
    };
    const fail = (error: unknown): void => {
      this.account.endRequest(message.length);
      recorder?.refused(this, message, started, error);
      this.fail(error);
    };
    try {
      this.runChecks();
      const answer = this.#handle(message, this);
      if (isResponse(answer)) reply(answer);
      else answer.then(reply, fail);
    } catch (error) {
      fail(error);
    }
  }

  #reply(bytes: Uint8Array): void {
    this.sendMessage(bytes, ignore);
    // Send message and status together: waiting for the message would cost a turn of the event
    // loop.
    this.sendStatus(OK);
  }
}

const ignore = (): void => {};

function noRequestMessage(): RpcError {
  return new RpcError(GrpcCode.Unknown, 'EOF');
}

export class StreamingCall extends GrpcJsCall implements ServerStream {
  #onMessage: ((message: Buffer) => void) | undefined;
  #onHalfClose: () => void = ignore;
  readonly #closeListeners: (() => void)[] = [];
  #onDrain: () => void = ignore;
  #halfClosed = false;
  #closed = false;
  #full = false;

  constructor(handle: StreamHandler, ...rest: ConstructorParameters<typeof GrpcJsCall>) {
    super(...rest);
    this.grpc.start({
      onReceiveMetadata: () => this.#open(handle),
      onReceiveMessage: (message: Buffer) => this.#receive(message),
      onReceiveHalfClose: () => this.#receiveHalfClose(),
      onCancel: () => this.#close(),
    });
  }

  get context(): CallContext {
    return this;
  }

  onMessage(listener: (message: Buffer) => void): void {
    const first = this.#onMessage === undefined;
    this.#onMessage = listener;
    if (first) this.grpc.startRead();
  }

  onHalfClose(listener: () => void): void {
    this.#onHalfClose = listener;
    if (this.#halfClosed) listener();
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
    if (this.answered || this.#closed) return false;
    this.sendMessage(message, () => this.#written());
    this.#full ||= this.unsentBytes >= SEND_QUEUE_HIGH_BYTES;
    return !this.#full;
  }

  end(error?: unknown): void {
    if (this.answered) return;
    if (error === undefined) this.sendStatus(OK);
    else this.fail(error);
  }

  #open(handle: StreamHandler): void {
    try {
      this.runChecks();
      handle(this);
    } catch (error) {
      this.end(error);
    }
  }

  #receive(message: Buffer): void {
    this.received(message);
    try {
      this.#onMessage?.(message);
    } catch (error) {
      this.end(error);
      return;
    }
    this.grpc.startRead();
  }

  #receiveHalfClose(): void {
    this.#halfClosed = true;
    this.#onHalfClose();
  }

  #written(): void {
    if (!this.#full || this.unsentBytes > SEND_QUEUE_LOW_BYTES) return;
    this.#full = false;
    this.#onDrain();
  }

  #close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.closed();
    for (const listener of this.#closeListeners) listener();
  }
}

/**
 * Replaces error texts that grpc-js generates with the texts of Go's gRPC library, because clients
 * compare them.
 */
function inGoWords(status: GrpcStatus, path: string): GrpcStatus {
  if (status.code === GrpcCode.DeadlineExceeded && status.details === 'Deadline exceeded') {
    const { code, message } = lateError(path);
    return { ...status, code: code as number, details: message };
  }
  if (status.code === GrpcCode.ResourceExhausted) {
    const received = /^Received message larger than max \((\d+) vs (\d+)\)$/.exec(status.details);
    if (received !== null) {
      const details = `grpc: received message larger than max (${received[1]} vs. ${received[2]})`;
      return { ...status, details };
    }
    const sent = /^Sent message larger than max \((\d+) vs. (\d+)\)$/.exec(status.details);
    if (sent !== null) {
      // grpc-js includes the five bytes of the message prefix.
      const size = Number(sent[1]) - 5;
      const details = `grpc: trying to send message larger than max (${size} vs. ${sent[2]})`;
      return { ...status, details };
    }
  }
  return status;
}

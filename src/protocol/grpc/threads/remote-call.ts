import type { Receiver } from '../../../base/deferred.js';
import type { Clock } from '../../../base/platform/time/clock.js';
import { etcdError, GrpcCode, RpcError, statusOf } from '../../proto/errors.js';
import type { ClientAccount } from '../clients/client-account.js';
import type { RpcCheck, ServedMethod } from '../rpc-observer.js';
import {
  type CallMetadata,
  type IdentifiedCall,
  LargeMessage,
  passResult,
  type ResponseMessage,
  type UnaryHandler,
} from '../transport.js';
import type { LargeResponses } from './large-responses.js';
import { RecordKind, type RecordWriter } from './records.js';

/** The client's connection, which another thread serves. */
export interface RemoteConnection {
  readonly peer: string;
  readonly local: string;
  readonly commonName?: string | undefined;
  readonly account: ClientAccount;
}

/** State shared by all calls from one connection thread. */
export interface RemoteEnvironment {
  readonly clock: Clock;
  readonly checks: readonly RpcCheck[];
  readonly maxSendBytes: number;
  readonly records: RecordWriter;
  readonly large: LargeResponses;
  /** Removes a call, after its last record was written. */
  readonly forget: (number: number) => void;
}

/** What the client sent at the start of a call. */
export interface RemoteRequest {
  readonly number: number;
  readonly served: ServedMethod;
  readonly connection: RemoteConnection;
  readonly metadata: CallMetadata;
  readonly timeoutMillis: number | undefined;
}

/**
 * A call that another thread received. This thread sends exactly one final record for each call,
 * unless the other thread has refused the call.
 */
export class RemoteCall implements IdentifiedCall {
  readonly number: number;
  readonly metadata: CallMetadata;
  readonly deadlineMillis: number | undefined;
  username = '';
  protected readonly served: ServedMethod;
  protected readonly environment: RemoteEnvironment;
  /** Whether the last record was written, or the other thread has ended the call. */
  protected isOver = false;
  readonly #connection: RemoteConnection;
  readonly #observed: number;
  #isHandled = false;
  #abort: AbortController | undefined;
  #abortReason: RpcError | undefined;

  constructor(request: RemoteRequest, environment: RemoteEnvironment) {
    const { timeoutMillis } = request;
    this.number = request.number;
    this.served = request.served;
    this.metadata = request.metadata;
    this.#connection = request.connection;
    this.environment = environment;
    this.deadlineMillis =
      timeoutMillis === undefined ? undefined : environment.clock.monotonicMillis() + timeoutMillis;
    this.#observed = request.served.observer.started(this);
  }

  get method(): string {
    return this.served.method.path;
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

  /** Created on first use, because few handlers need it. */
  get signal(): AbortSignal {
    if (this.#abort === undefined) {
      this.#abort = new AbortController();
      if (this.#abortReason !== undefined) this.#abort.abort(this.#abortReason);
    }
    return this.#abort.signal;
  }

  identified(username: string): void {
    this.username = username;
  }

  /** Called when the other thread has ended the call with this status. */
  gone(code: GrpcCode): void {
    if (this.isOver) return;
    this.isOver = true;
    this.handled(code);
    const name = ABORTS.get(code);
    if (name === undefined) return;
    this.#abortReason = etcdError(name);
    this.#abort?.abort(this.#abortReason);
  }

  protected runChecks(): void {
    for (const check of this.environment.checks) check(this);
  }

  /** Reports the call's final status to the observer. Only the first report counts. */
  protected handled(code: GrpcCode): void {
    if (this.#isHandled) return;
    this.#isHandled = true;
    this.served.observer.handled(code, this.#observed);
  }

  /** @throws RpcError if a response message is too large */
  protected checkSize({ length }: Pick<ResponseMessage, 'length'>): void {
    const { maxSendBytes } = this.environment;
    if (length <= maxSendBytes) return;
    const text = `grpc: trying to send message larger than max (${length} vs. ${maxSendBytes})`;
    throw new RpcError(GrpcCode.ResourceExhausted, text);
  }

  /** Writes the last record of the call. */
  protected finish(error?: unknown): void {
    const { code, message } = error === undefined ? OK : statusOf(error);
    this.handled(code);
    this.isOver = true;
    const { records, forget } = this.environment;
    records.add(RecordKind.Status, this.number, code, 0, 0, Buffer.from(message));
    forget(this.number);
  }
}

const OK = { code: GrpcCode.OK, message: '' };

/**
 * Maps the status with which the other thread ended a call to the call's abort reason. Either the
 * client cancelled the call, or the call's deadline passed (see `lateError`).
 */
const ABORTS: ReadonlyMap<GrpcCode, 'ContextCanceled' | 'ContextDeadlineExceeded'> = new Map([
  [GrpcCode.Canceled, 'ContextCanceled'],
  [GrpcCode.DeadlineExceeded, 'ContextDeadlineExceeded'],
  [GrpcCode.Unavailable, 'ContextDeadlineExceeded'],
]);

/** A unary call that another thread received. */
export class RemoteUnary extends RemoteCall implements Receiver<ResponseMessage> {
  readonly #request: Buffer;
  #started = 0;

  constructor(request: RemoteRequest, environment: RemoteEnvironment, message: Buffer) {
    super(request, environment);
    this.#request = message;
  }

  run(): void {
    const { method, observer } = this.served;
    if (method.kind !== 'unary') throw new Error(`${method.path} is a stream`);
    observer.received(this.#request.length);
    this.account.beginRequest(this.#request.length);
    this.#started = method.recorder?.started() ?? 0;
    let reply: ReturnType<UnaryHandler>;
    try {
      this.runChecks();
      reply = method.handle(this.#request, this);
    } catch (error) {
      this.reject(error);
      return;
    }
    passResult(reply, this);
  }

  resolve(response: ResponseMessage): void {
    this.account.endRequest(this.#request.length);
    const { method, observer } = this.served;
    if (method.kind === 'unary') {
      method.recorder?.answered(this, this.#request, this.#started, response);
    }
    if (this.isOver) {
      if (response instanceof LargeMessage) response.release();
      this.finish();
      return;
    }
    try {
      this.checkSize(response);
    } catch (error) {
      if (response instanceof LargeMessage) response.release();
      this.finish(error);
      return;
    }
    observer.sent(response.length);
    this.handled(GrpcCode.OK);
    const { records, large, forget } = this.environment;
    if (response instanceof LargeMessage) {
      void large.send(this.number, response, () => this.isOver).then(() => forget(this.number));
      return;
    }
    this.isOver = true;
    records.add(RecordKind.Response, this.number, 0, 0, 0, response);
    forget(this.number);
  }

  reject(error: unknown): void {
    this.account.endRequest(this.#request.length);
    const { method } = this.served;
    if (method.kind === 'unary') {
      method.recorder?.refused(this, this.#request, this.#started, error);
    }
    this.finish(error);
  }
}

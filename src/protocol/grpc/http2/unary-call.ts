import { EMPTY_BYTES } from '../../../base/bytes.js';
import type { Receiver } from '../../../base/deferred.js';
import { GrpcCode, RpcError } from '../../proto/errors.js';
import type { ServedMethod } from '../rpc-observer.js';
import {
  passResult,
  type ResponseMessage,
  type RpcMethod,
  type UnaryHandler,
} from '../transport.js';
import { type CallConnection, type CallEnvironment, Http2Call } from './http2-call.js';
import type { RequestHead } from './request-head.js';

type UnaryMethod = Extract<RpcMethod, { kind: 'unary' }>;

export class UnaryCall extends Http2Call implements Receiver<ResponseMessage> {
  readonly #method: UnaryMethod;
  #received = false;
  /** The request message; stored only if the method has a recorder. */
  #request: Buffer = EMPTY_BYTES;
  #requestBytes = 0;
  #started = 0;

  // List the parameters explicitly, because rest parameters would allocate arrays for each call.
  constructor(
    method: UnaryMethod,
    id: number,
    head: RequestHead,
    served: ServedMethod,
    connection: CallConnection,
    environment: CallEnvironment,
  ) {
    super(id, head, served, connection, environment);
    this.#method = method;
  }

  /** Only the first message is read. */
  protected get isListening(): boolean {
    return !this.#received && !this.answered;
  }

  get isHolding(): boolean {
    return this.#received;
  }

  protected opened(): void {}

  protected deliver(message: Buffer): void {
    this.#received = true;
    this.observer.received(message.length);
    this.#requestBytes = message.length;
    this.connection.account.beginRequest(message.length);
    const { handle, recorder } = this.#method;
    if (recorder !== undefined) {
      this.#request = message;
      this.#started = recorder.started();
    }
    let reply: ReturnType<UnaryHandler>;
    try {
      this.runChecks();
      reply = handle(message, this);
    } catch (error) {
      this.reject(error);
      return;
    }
    passResult(reply, this);
  }

  resolve(response: ResponseMessage): void {
    this.connection.account.endRequest(this.#requestBytes);
    this.#method.recorder?.answered(this, this.#request, this.#started, response);
    this.sendReply(response);
  }

  reject(error: unknown): void {
    this.connection.account.endRequest(this.#requestBytes);
    this.#method.recorder?.refused(this, this.#request, this.#started, error);
    this.fail(error);
  }

  protected get truncationCode(): GrpcCode {
    return GrpcCode.Unknown;
  }

  protected halfClosed(): void {
    throw new RpcError(GrpcCode.Unknown, 'EOF');
  }
}

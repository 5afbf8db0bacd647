import type { Clock } from '../../base/platform/time/clock.js';
import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type {
  MethodObserver,
  RpcCheck,
  RpcObserver,
  ServedMethod,
} from '../../protocol/grpc/rpc-observer.js';
import {
  type CallMetadata,
  type IdentifiedCall,
  LargeMessage,
  type ResponseMessage,
  type RpcMethod,
} from '../../protocol/grpc/transport.js';
import { etcdError, GrpcCode, RpcError, statusOf } from '../../protocol/proto/errors.js';
import { LocalStream } from './local-stream.js';

/** Longest delay that a Node timer supports, ms. Longer deadlines get no timer. */
const MAX_TIMER_MILLIS = 2 ** 31 - 1;

export interface LocalTransportOptions {
  readonly methods: readonly RpcMethod[];
  readonly checks: readonly RpcCheck[];
  readonly observer: RpcObserver;
  readonly clock: Pick<Clock, 'monotonicMillis' | 'setTimer'>;
  /** Maximum size of a request message, bytes. */
  readonly maxReceiveBytes: number;
}

/** The client of a call whose request did not arrive as gRPC. */
export interface LocalClient {
  readonly metadata: CallMetadata;
  /** Remote address as `host:port`. */
  readonly peer: string;
  readonly account: ClientAccount;
  /** Time until the deadline, in ms. Undefined if there is no deadline. */
  readonly timeoutMillis: number | undefined;
  /** Aborted when the client disconnects. */
  readonly signal: AbortSignal;
}

/**
 * Serves calls inside the process, with the same checks, limits, metrics and audit lines as gRPC
 * calls.
 */
export class LocalTransport {
  readonly #options: LocalTransportOptions;
  readonly #served: ReadonlyMap<string, ServedMethod>;

  constructor(options: LocalTransportOptions) {
    this.#options = options;
    this.#served = new Map(
      options.methods.map((method) => {
        const observer = options.observer.observeMethod(method.path, method.kind);
        return [method.path, { method, observer }];
      }),
    );
  }

  /**
   * Calls a unary method. The call ends at the deadline or when the client disconnects, even if the
   * handler continues.
   * @throws the error of a check or the handler; RpcError ResourceExhausted if the request is too
   *   large; EtcdError ContextDeadlineExceeded, ContextCanceled
   */
  async call(path: string, request: Buffer, client: LocalClient): Promise<ResponseMessage> {
    const { method, observer } = this.#find(path);
    if (method.kind !== 'unary') throw new Error(`${path} is a stream`);
    const call = new LocalCall(path, client, this.#options.clock);
    const started = observer.started(call);
    let code: GrpcCode = GrpcCode.OK;
    try {
      const response = await call.untilAborted(this.#handle(method, observer, request, call));
      observer.sent(response.length);
      return response;
    } catch (error) {
      ({ code } = statusOf(error));
      throw error;
    } finally {
      call.end();
      observer.handled(code, started);
    }
  }

  /**
   * Opens a stream. Iterate over it to read the responses. If the service fails, the iteration
   * throws its error.
   */
  open(path: string, client: LocalClient): LocalStream {
    const { method, observer } = this.#find(path);
    if (method.kind === 'unary') throw new Error(`${path} is no stream`);
    const call = new LocalCall(path, client, this.#options.clock);
    const stream = new ObservedStream(call, observer, this.#options.maxReceiveBytes);
    try {
      for (const check of this.#options.checks) check(call);
      method.handle(stream);
    } catch (error) {
      stream.end(error);
    }
    return stream;
  }

  #find(path: string): ServedMethod {
    const served = this.#served.get(path);
    if (served === undefined) throw new Error(`no method ${path}`);
    return served;
  }

  async #handle(
    { handle, recorder }: Extract<RpcMethod, { kind: 'unary' }>,
    observer: MethodObserver,
    request: Buffer,
    call: LocalCall,
  ): Promise<ResponseMessage> {
    // Do not execute a write for a client that no longer waits for it.
    call.signal.throwIfAborted();
    checkSize(request, this.#options.maxReceiveBytes);
    observer.received(request.length);
    const started = recorder?.started() ?? 0;
    call.account.beginRequest(request.length);
    try {
      for (const check of this.#options.checks) check(call);
      const response = await handle(request, call);
      recorder?.answered(call, request, started, response);
      return response;
    } catch (error) {
      recorder?.refused(call, request, started, error);
      throw error;
    } finally {
      call.account.endRequest(request.length);
    }
  }
}

function checkSize({ length }: Buffer, maxBytes: number): void {
  if (length <= maxBytes) return;
  const text = `grpc: received message larger than max (${length} vs. ${maxBytes})`;
  throw new RpcError(GrpcCode.ResourceExhausted, text);
}

/**
 * The context of one call. Its signal is aborted at the deadline or when the client disconnects.
 */
class LocalCall implements IdentifiedCall {
  readonly method: string;
  readonly metadata: CallMetadata;
  readonly peer: string;
  readonly account: ClientAccount;
  readonly deadlineMillis: number | undefined;
  username = '';
  readonly #abort = new AbortController();
  readonly #client: AbortSignal;
  readonly #onGone = (): void => this.#abort.abort(etcdError('ContextCanceled'));
  readonly #timer: { cancel(): void } | undefined;

  constructor(method: string, client: LocalClient, clock: LocalTransportOptions['clock']) {
    const { timeoutMillis } = client;
    this.method = method;
    this.metadata = client.metadata;
    this.peer = client.peer;
    this.account = client.account;
    this.#client = client.signal;
    if (client.signal.aborted) this.#onGone();
    else client.signal.addEventListener('abort', this.#onGone, { once: true });
    if (timeoutMillis === undefined) return;
    this.deadlineMillis = clock.monotonicMillis() + timeoutMillis;
    const expire = (): void => this.#abort.abort(etcdError('ContextDeadlineExceeded'));
    if (timeoutMillis < 1) expire();
    else if (timeoutMillis <= MAX_TIMER_MILLIS) this.#timer = clock.setTimer(timeoutMillis, expire);
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  identified(username: string): void {
    this.username = username;
  }

  /** Waits for the response. If the call is aborted first, rejects and drops the response. */
  untilAborted(response: Promise<ResponseMessage>): Promise<ResponseMessage> {
    const { signal } = this;
    return new Promise((resolve, reject) => {
      const onAbort = (): void => reject(signal.reason);
      if (signal.aborted) onAbort();
      else signal.addEventListener('abort', onAbort, { once: true });
      response.then((message) => {
        signal.removeEventListener('abort', onAbort);
        if (signal.aborted && message instanceof LargeMessage) message.release();
        resolve(message);
      }, reject);
    });
  }

  end(): void {
    this.#timer?.cancel();
    this.#client.removeEventListener('abort', this.#onGone);
  }
}

/**
 * A stream whose messages are counted. It ends with an error at the deadline or when the client
 * disconnects.
 */
class ObservedStream extends LocalStream {
  readonly #observer: MethodObserver;
  readonly #started: number;
  readonly #call: LocalCall;
  readonly #maxReceiveBytes: number;
  #code: GrpcCode = GrpcCode.Canceled;
  #handled = false;

  constructor(call: LocalCall, observer: MethodObserver, maxReceiveBytes: number) {
    const { method, metadata, peer, account, deadlineMillis } = call;
    super({ method, metadata, peer, account, deadlineMillis }, undefined);
    this.#observer = observer;
    this.#call = call;
    this.#maxReceiveBytes = maxReceiveBytes;
    this.#started = observer.started(this.context);
    const onAbort = (): void => this.end(call.signal.reason);
    if (call.signal.aborted) onAbort();
    else call.signal.addEventListener('abort', onAbort, { once: true });
  }

  override request(message: Buffer): void {
    try {
      checkSize(message, this.#maxReceiveBytes);
      this.#observer.received(message.length);
      super.request(message);
    } catch (error) {
      this.end(error);
    }
  }

  override send(first: Uint8Array, rest?: Buffer): boolean {
    this.#observer.sent(first.length + (rest?.length ?? 0));
    return super.send(first, rest);
  }

  override end(error?: unknown): void {
    if (!this.#handled) this.#code = error === undefined ? GrpcCode.OK : statusOf(error).code;
    super.end(error);
  }

  override close(): void {
    if (!this.#handled) {
      this.#handled = true;
      this.#call.end();
      this.#observer.handled(this.#code, this.#started);
    }
    super.close();
  }
}

import type { Logger } from '../base/logger.js';
import type { Random } from '../base/platform/random/random.js';
import type { Clock } from '../base/platform/time/clock.js';
import { API_VERSION } from '../base/version.js';
import { type EtcdError, GrpcCode, type RpcError } from '../protocol/proto/errors.js';
import { type RpcDefinition, SERVICES } from '../protocol/proto/services.js';
import { AsyncQueue } from './async-queue.js';
import { type CallBounds, CallContext } from './call-context.js';
import { Credentials } from './credentials.js';
import { CallError, deadlineError, logText, toRpcError } from './errors.js';
import { backoffMillis, isSafeRetry, MAX_UNARY_ATTEMPTS } from './retry-policy.js';
import type {
  CallListener,
  CallStart,
  ClientTransport,
  TransportCall,
} from './transport/transport.js';

/** Number of queued messages at which a server stream is paused. */
const STREAM_QUEUE_BOUND = 16;

/** Options of one call. */
export interface CallOptions extends CallBounds {
  /** Whether to fail with `etcdserver: no leader` if the member has no leader. */
  readonly requireLeader?: boolean;
  /** Errors with this reason are not logged, because the caller handles them. `any` matches all. */
  readonly expected?: EtcdError['reason'] | 'any';
}

/** Receives the messages of a bidirectional stream. */
export interface StreamListener<Response> extends Pick<CallListener, 'onData' | 'cutter'> {
  onMessage(message: Response): void;
  /**
   * Called when the stream has ended; `error` is undefined for status OK. Not called after
   * `cancel`.
   */
  onClose(error: RpcError | undefined): void;
}

/** The sending side of a bidirectional stream. */
export interface StreamCall<Request> {
  /** The token that the stream was opened with. */
  readonly token: string | undefined;
  send(request: Request): void;
  halfClose(): void;
  cancel(): void;
  pause(): void;
  resume(): void;
}

export interface CallerOptions {
  readonly transport: ClientTransport;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly credentials: Credentials;
  /** Time limit of a login, in milliseconds. */
  readonly dialTimeoutMillis: number;
  /** Time limit of unary calls that do not set their own limit. */
  readonly callTimeoutMillis?: number | undefined;
  /** Name of the client in log lines. */
  readonly target: string;
  readonly guard?: CallGuard | undefined;
  readonly inspector?: CallInspector | undefined;
}

/** Sees the arguments of each call and watch as the program has given them. */
export interface CallInspector {
  call(
    method: { readonly path: string; readonly request: { create(): unknown } },
    request: unknown,
    options: CallOptions,
  ): void;
  watch(options: object): void;
}

/** Sees each call before it is opened. */
export interface CallGuard {
  /**
   * Throws to refuse the call.
   * @param request undefined for a stream
   */
  check(path: string, request: Uint8Array | undefined): void;
}

/** Makes calls over a transport: adds metadata and tokens, encodes messages and retries. */
export class RpcCaller {
  readonly transport: ClientTransport;
  readonly clock: Clock;
  readonly random: Random;
  readonly inspector: CallInspector | undefined;
  readonly #options: CallerOptions;

  constructor(options: CallerOptions) {
    this.#options = options;
    this.transport = options.transport;
    this.clock = options.clock;
    this.random = options.random;
    this.inspector = options.inspector;
  }

  /** The user as whom this client logs in with a password, if it does. */
  get userName(): string | undefined {
    return this.#options.credentials.login?.name;
  }

  /** Whether a guard keeps this client from writing. */
  get isGuarded(): boolean {
    return this.#options.guard !== undefined;
  }

  /**
   * Makes a unary call and retries it if that is safe.
   * @throws EtcdError, RpcError for an error that the server returned; CallError for any other
   *   failure
   */
  async call<Request, Response>(
    method: RpcDefinition<Request, Response, 'unary'>,
    request: Partial<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    this.inspector?.call(method, request, options);
    const bytes = method.request.encode(method.request.create(request)).finish();
    return method.response.decode(await this.forward(method.path, bytes, options));
  }

  /** Makes a unary call like {@link call}, but with encoded messages. */
  async forward(path: string, request: Uint8Array, options: CallOptions = {}): Promise<Buffer> {
    const context = new CallContext(this.clock, options, this.#options.callTimeoutMillis);
    try {
      await this.#ensureToken(path, context);
      return await this.#callRepeatedly(path, request, options, context);
    } finally {
      context.dispose();
    }
  }

  /** Returns a caller that shares the connections and sends `token` (no token if it is empty). */
  withToken(token: string): RpcCaller {
    return new RpcCaller({ ...this.#options, credentials: new Credentials({ token }) });
  }

  /** Logs in, if a user and a password are configured. */
  async authenticate(): Promise<void> {
    const { credentials, dialTimeoutMillis } = this.#options;
    const { login } = credentials;
    if (login === undefined) return;
    const now = this.clock.monotonicMillis();
    await credentials.refresh(async () => {
      const deadlineMillis = now + dialTimeoutMillis;
      return (await this.call(SERVICES.auth.authenticate, login, { deadlineMillis })).token;
    }, now);
  }

  /**
   * Returns true if the server rejected our identity but may accept it on another attempt. Opening
   * a new stream then logs in again.
   * @param token the token that the rejected call was sent with
   */
  mayPassAgain(error: unknown, token: string | undefined): error is EtcdError {
    return this.#options.credentials.mayPassAgain(error, token);
  }

  /**
   * Sends a request and returns the stream of responses. The call is cancelled if the caller stops
   * iterating early.
   */
  serverStream<Request, Response>(
    method: RpcDefinition<Request, Response, 'serverStream'>,
    request: Partial<Request>,
    options: CallOptions = {},
  ): AsyncIterableIterator<Response> {
    this.inspector?.call(method, request, options);
    const bytes = method.request.encode(method.request.create(request)).finish();
    const context = new CallContext(this.clock, options);
    let call: TransportCall | undefined;
    const queue = new AsyncQueue<Response>(STREAM_QUEUE_BOUND, {
      onFull: () => call?.pause(),
      onDrained: () => call?.resume(),
      onAbandoned: () => {
        call?.cancel();
        context.dispose();
      },
    });
    const end = (error: unknown): void => {
      context.dispose();
      queue.end(error);
    };
    const { credentials } = this.#options;
    const attempt = async (number: number): Promise<void> => {
      let started = false;
      const { token } = credentials;
      const opened = await this.openCall(method.path, options, context, {
        onMessage: (message) => {
          started = true;
          decodeInto(
            method,
            message,
            (response) => queue.push(response),
            (error) => {
              call?.cancel();
              end(error);
            },
          );
        },
        onClose: (error) => {
          const refused =
            credentials.mayPassAgain(error, token) && this.#hasAttempts(context, number);
          const again =
            error !== undefined &&
            !started &&
            (refused || this.#mayRepeat(method.path, error, context, number));
          if (again) {
            (refused ? this.#renewToken(method.path, token, error, context) : Promise.resolve())
              .then(() => this.#pauseBefore(number + 1, context))
              .then(() => attempt(number + 1))
              .catch(end);
          } else {
            end(error && asDeadline(error, context));
          }
        },
      });
      call = opened;
      opened.send(bytes);
      opened.halfClose();
    };
    this.#ensureToken(method.path, context)
      .then(() => attempt(0))
      .catch(end);
    return queue;
  }

  /** Opens a bidirectional stream with a new token. Does not retry. */
  async bidiStream<Request, Response>(
    method: RpcDefinition<Request, Response, 'bidiStream'>,
    options: CallOptions,
    listener: StreamListener<Response>,
  ): Promise<StreamCall<Request>> {
    const context = new CallContext(this.clock, options);
    try {
      if (!this.#options.credentials.takeForStream(this.clock.monotonicMillis())) {
        await this.#logIn(context);
        this.#options.credentials.takeForStream(this.clock.monotonicMillis());
      }
      const { token } = this.#options.credentials;
      const call = await this.openCall(method.path, options, context, {
        onData: listener.onData,
        cutter: listener.cutter,
        onMessage: (message) =>
          decodeInto(
            method,
            message,
            (response) => listener.onMessage(response),
            (error) => {
              context.dispose();
              call.cancel();
              listener.onClose(error);
            },
          ),
        onClose: (error) => {
          context.dispose();
          listener.onClose(error);
        },
      });
      return {
        token,
        send: (request) => call.send(method.request.encode(request).finish()),
        halfClose: () => call.halfClose(),
        cancel: () => {
          context.dispose();
          call.cancel();
        },
        pause: () => call.pause(),
        resume: () => call.resume(),
      };
    } catch (error) {
      context.dispose();
      throw error;
    }
  }

  async #callRepeatedly(
    path: string,
    bytes: Uint8Array,
    options: CallOptions,
    context: CallContext,
  ): Promise<Buffer> {
    for (let attempt = 0; ; attempt++) {
      await this.#pauseBefore(attempt, context);
      const { credentials, logger, target } = this.#options;
      const { token } = credentials;
      logger.debug('retrying of unary invoker', { target, method: path, attempt });
      const outcome = await this.#attempt(path, bytes, options, context);
      if (outcome.error === undefined) return outcome.message;
      const { reason = '' } = outcome.error as Partial<EtcdError>;
      const isExpected = options.expected === 'any' || reason === options.expected;
      if (!isExpected) this.#logFailure(path, attempt, outcome.peer, outcome.error);
      if (this.mayPassAgain(outcome.error, token) && this.#hasAttempts(context, attempt)) {
        await this.#renewToken(path, token, outcome.error, context);
      } else if (!this.#mayRepeat(path, outcome.error, context, attempt)) {
        throw outcome.error;
      }
    }
  }

  /** Makes one attempt. Rejects only if the guard refuses it. */
  #attempt(
    path: string,
    bytes: Uint8Array,
    options: CallOptions,
    context: CallContext,
  ): Promise<AttemptOutcome> {
    return new Promise((resolve) => {
      let answer: Buffer | undefined;
      let peer = '';
      const fail = (error: RpcError): void =>
        resolve({ error: explain(asDeadline(error, context), peer, context), peer });
      const listener = {
        onMessage: (message: Buffer) => {
          answer = message;
        },
        onClose: (error: RpcError | undefined) => {
          if (error !== undefined) {
            fail(error);
          } else if (answer === undefined) {
            fail(new CallError(GrpcCode.Internal, 'the server sent no response message'));
          } else {
            resolve({ error: undefined, message: answer });
          }
        },
      };
      this.openCall(path, options, context, listener, bytes).then(
        (call) => {
          peer = call.peer;
          call.send(bytes);
          call.halfClose();
        },
        (error: unknown) => fail(toRpcError(error)),
      );
    });
  }

  /**
   * Opens a call with encoded messages. Does not log in or retry. Every call passes here.
   * @param request the message that will be sent, for the guard
   * @throws the guard's refusal, at once
   */
  openCall(
    path: string,
    options: CallOptions,
    context: CallContext,
    listener: CallListener,
    request?: Uint8Array,
  ): Promise<TransportCall> {
    this.#options.guard?.check(path, request);
    const start: CallStart = { path, metadata: this.#metadata(path, options), context };
    return this.transport.open(start, listener);
  }

  #metadata(path: string, options: CallOptions): Record<string, string> {
    const metadata: Record<string, string> = { 'client-api-version': API_VERSION };
    const { token } = this.#options.credentials;
    if (token !== undefined && path !== AUTHENTICATE_PATH) {
      metadata.token = token;
    }
    if (options.requireLeader === true) {
      metadata.hasleader = 'true';
    }
    return metadata;
  }

  async #ensureToken(path: string, context: CallContext): Promise<void> {
    if (!NEEDS_NO_USER.has(path) && this.#options.credentials.needsLogin) {
      await this.#logIn(context);
    }
  }

  /**
   * Replaces a token that the server rejected, unless another call has already done so.
   * @throws EtcdError `error` itself, if a retry would also be sent without a token
   */
  async #renewToken(
    path: string,
    refused: string | undefined,
    error: EtcdError,
    context: CallContext,
  ): Promise<void> {
    const { credentials } = this.#options;
    const isOld = credentials.login !== undefined && credentials.token === refused;
    if (isOld && path !== AUTHENTICATE_PATH) {
      await this.#logIn(context);
    }
    // There is still no token: authentication is disabled, so the error had another cause.
    if (credentials.concernsCertificate(error, credentials.token)) throw error;
  }

  /**
   * Logs in for a call. A login that reaches its own time limit is repeated until the call itself
   * ends.
   */
  async #logIn(context: CallContext): Promise<void> {
    for (;;) {
      try {
        await context.unlessEnded(this.authenticate(), () => this.transport.diagnoses());
        return;
      } catch (error) {
        const ownBound = error instanceof CallError && error.contextEnded;
        if (!ownBound || context.ended() !== undefined || this.transport.closed) throw error;
      }
    }
  }

  #hasAttempts(context: CallContext, attempt: number): boolean {
    return (
      context.ended() === undefined &&
      // The timer of the deadline may fire later than the server's.
      context.remainingMillis() !== 0 &&
      attempt + 1 < MAX_UNARY_ATTEMPTS &&
      !this.transport.closed
    );
  }

  #mayRepeat(path: string, error: RpcError, context: CallContext, attempt: number): boolean {
    return (
      this.#hasAttempts(context, attempt) && isSafeRetry(path, error, this.transport.endpointCount)
    );
  }

  async #pauseBefore(attempt: number, context: CallContext): Promise<void> {
    const pause = backoffMillis(attempt, this.transport.endpointCount, this.random);
    if (pause > 0) {
      await context.sleep(pause);
    }
  }

  #logFailure(path: string, attempt: number, peer: string, error: RpcError): void {
    this.#options.logger.warn('retrying of unary invoker failed', {
      target: this.#options.target,
      peer,
      method: path,
      attempt,
      error: logText(error),
    });
  }
}

type AttemptOutcome =
  | { readonly error: undefined; readonly message: Buffer }
  | { readonly error: RpcError; readonly peer: string };

const AUTHENTICATE_PATH = '/etcdserverpb.Auth/Authenticate';
/**
 * Calls that do not log in first. A login needs a leader, and Status is used to find out whether
 * the cluster has a leader.
 */
const NEEDS_NO_USER = new Set([AUTHENTICATE_PATH, '/etcdserverpb.Maintenance/Status']);

/** Decodes a message and passes it to `take`, or the decoding error to `fail`. */
function decodeInto<Request, Response>(
  method: RpcDefinition<Request, Response>,
  message: Buffer,
  take: (response: Response) => void,
  fail: (error: RpcError) => void,
): void {
  let response: Response;
  try {
    response = method.response.decode(message);
  } catch (error) {
    fail(toRpcError(error));
    return;
  }
  take(response);
}

/** At the deadline of a call, etcd 3.7 resets its stream, which reads as a cancellation. */
function asDeadline(error: RpcError, context: CallContext): RpcError {
  const isReset = error.code === GrpcCode.Canceled && context.ended() === undefined;
  return isReset && context.remainingMillis() === 0 ? deadlineError() : error;
}

/**
 * Adds a diagnosis if the deadline passed while a server was processing the request. The server
 * also knows the deadline, so the error may come from the server before the client's timer fires.
 */
function explain(error: RpcError, peer: string, { deadlineMillis }: CallContext): RpcError {
  const silent =
    error.code === GrpcCode.DeadlineExceeded &&
    deadlineMillis !== undefined &&
    !(error instanceof CallError && error.diagnoses.length > 0);
  if (!silent || peer === '') return error;
  return deadlineError([
    {
      endpoint: peer,
      layer: 'deadline',
      problem: 'the server accepted the request but did not answer in time',
      hint: 'does the cluster have a leader and a quorum?',
    },
  ]);
}

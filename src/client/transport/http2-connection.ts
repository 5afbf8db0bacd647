import type { Timer } from '../../base/platform/time/clock.js';
import { GrpcCode } from '../../protocol/proto/errors.js';
import type { Endpoint } from '../endpoint.js';
import { CallError, closingError } from '../errors.js';
import type { Connection, ConnectionOptions } from './connection-options.js';
import type { ClientSession } from './http2/client-session.js';
import type { Headers } from './http2/client-stream.js';
import { Http2Call } from './http2-call.js';
import type { CallListener, CallStart, TransportCall } from './transport.js';

/** A connection with etcdkit's own HTTP/2 code. */
export class Http2Connection implements Connection {
  readonly endpoint: Endpoint;
  readonly #session: ClientSession;
  readonly #options: ConnectionOptions;
  readonly #peer: string;
  readonly #keepalive: Keepalive;
  #lossError: CallError | undefined;
  #lostListener: (() => void) | undefined;
  #usable = true;

  constructor(endpoint: Endpoint, session: ClientSession, options: ConnectionOptions) {
    this.endpoint = endpoint;
    this.#session = session;
    this.#options = options;
    this.#peer = endpoint.authority;
    this.#keepalive = new Keepalive(session, options, (error) => this.#fail(error));
    session.removeAllListeners('error');
    session.on('error', (error: Error) => this.#fail(connectionLost(error.message)));
    session.on('goaway', () => this.#retire());
    session.on('close', () => this.#fail(connectionLost('EOF')));
  }

  onUnusable(listener: () => void): void {
    this.#lostListener = listener;
    if (!this.#usable) {
      listener();
    }
  }

  onClosed(listener: () => void): void {
    if (this.#session.destroyed) {
      listener();
    } else {
      this.#session.once('close', listener);
    }
  }

  get isUsable(): boolean {
    return this.#usable && !this.#session.isClosing;
  }

  openCall(start: CallStart, listener: CallListener): TransportCall {
    const stream = this.#session.request(this.#headers(start));
    this.#keepalive.callOpened();
    stream.on('close', () => this.#keepalive.callClosed());
    return new Http2Call(stream, this.#peer, start.context, this.#options, listener, () =>
      this.#connectionError(),
    );
  }

  finish(): void {
    this.#retire();
    this.#session.close();
  }

  destroy(): void {
    this.#fail(closingError());
    this.#session.destroy();
  }

  #headers(start: CallStart): Headers {
    const remaining = start.context.remainingMillis();
    return {
      ':method': 'POST',
      ':scheme': this.endpoint.secure ? 'https' : 'http',
      ':path': start.path,
      ':authority': this.endpoint.authority,
      'content-type': 'application/grpc',
      'user-agent': 'etcdkit',
      te: 'trailers',
      ...(remaining === undefined ? {} : { 'grpc-timeout': timeoutHeader(remaining) }),
      ...start.metadata,
    };
  }

  /**
   * Returns why the connection broke, or undefined if it is intact. When a connection is lost, its
   * streams end first, as if the server had cancelled them, and `close` is emitted later. Until
   * then, only `destroyed` shows the loss.
   */
  #connectionError(): CallError | undefined {
    return this.#lossError ?? (this.#session.destroyed ? connectionLost('EOF') : undefined);
  }

  /** Stops opening calls on this connection. Open calls continue. */
  #retire(): void {
    if (this.#usable) {
      this.#usable = false;
      this.#lostListener?.();
    }
  }

  #fail(error: CallError): void {
    this.#lossError ??= error;
    this.#keepalive.stop();
    this.#retire();
  }
}

function connectionLost(cause: string): CallError {
  return new CallError(GrpcCode.Unavailable, `error reading from server: ${cause}`);
}

const MAX_TIMEOUT_DIGITS = 99_999_999;

/** Formats the `grpc-timeout` header: at most eight digits and a unit. */
export function timeoutHeader(millis: number): string {
  const micros = Math.max(1, Math.ceil(millis * 1000));
  if (micros <= MAX_TIMEOUT_DIGITS) return `${micros}u`;
  const rounded = Math.ceil(millis);
  if (rounded <= MAX_TIMEOUT_DIGITS) return `${rounded}m`;
  return `${Math.min(Math.ceil(millis / 1000), MAX_TIMEOUT_DIGITS)}S`;
}

/**
 * Sends pings while calls are open, or always with `pingsWhenIdle`. By default, servers do not
 * allow pings on an idle connection.
 */
class Keepalive {
  readonly #session: ClientSession;
  readonly #options: ConnectionOptions;
  readonly #onDead: (error: CallError) => void;
  #openCalls = 0;
  #interval: Timer | undefined;
  #timeout: Timer | undefined;

  constructor(
    session: ClientSession,
    options: ConnectionOptions,
    onDead: (error: CallError) => void,
  ) {
    this.#session = session;
    this.#options = options;
    this.#onDead = onDead;
    if (options.pingsWhenIdle === true) this.#start();
  }

  callOpened(): void {
    this.#openCalls++;
    this.#start();
  }

  #start(): void {
    const { keepaliveMillis, clock } = this.#options;
    if (keepaliveMillis !== undefined && this.#interval === undefined) {
      this.#interval = clock.setPeriodic(keepaliveMillis, () => this.#ping());
    }
  }

  callClosed(): void {
    this.#openCalls--;
    if (this.#openCalls === 0 && this.#options.pingsWhenIdle !== true) {
      this.stop();
    }
  }

  stop(): void {
    this.#interval?.cancel();
    this.#timeout?.cancel();
    this.#interval = undefined;
    this.#timeout = undefined;
  }

  #ping(): void {
    if (this.#timeout !== undefined || this.#session.destroyed) return;
    this.#timeout = this.#options.clock.setTimer(this.#options.keepaliveTimeoutMillis, () => {
      const text = 'keepalive ping failed to receive ACK within timeout';
      this.#onDead(new CallError(GrpcCode.Unavailable, text));
      this.#session.destroy();
    });
    this.#session.ping(() => {
      this.#timeout?.cancel();
      this.#timeout = undefined;
    });
  }
}

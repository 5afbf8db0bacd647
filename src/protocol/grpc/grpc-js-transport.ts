import {
  Http2ServerRequest,
  Http2ServerResponse,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import {
  type ConnectionInjector,
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerInterceptingCallInterface,
} from '@grpc/grpc-js';
import { setImmediate } from '../../base/platform/time/real-timers.js';
import { localAddressOf, remoteAddressOf } from '../net/address.js';
import { GrpcCode } from '../proto/errors.js';
import { verifiedCommonName } from '../tls/server/verified-common-name.js';
import { Clients } from './clients/clients.js';
import {
  type CallEnvironment,
  type ConnectionState,
  StreamingCall,
  UnaryCall,
} from './grpc-js-call.js';
import {
  dropEndlessDeadline,
  http2ServerOf,
  type MethodHandler,
  rawHandler,
  replaceMethodLookup,
  takeStreamListener,
} from './grpc-js-internals.js';
import { PingPolicy } from './ping-policy.js';
import { type ServedMethod, silentRpcObserver } from './rpc-observer.js';
import type { RpcTransport } from './transport.js';
import {
  DEFAULT_KEEP_ALIVE,
  DEFAULT_MAX_RECEIVE_BYTES,
  DEFAULT_MAX_SEND_BYTES,
  DEFAULT_MAX_STREAMS,
  type Http2Listener,
  type KeepAliveOptions,
  LIBRARY_MIN_PING_GAP_MILLIS,
  type RpcTransportOptions,
} from './transport-options.js';
import { unknownMethod } from './unknown-method.js';

/** HTTP/2 error code ENHANCE_YOUR_CALM: the client sends too much. */
const ENHANCE_YOUR_CALM = 0xb;

/** Serves RPC methods with `@grpc/grpc-js` on connections that a listener accepted. */
export class GrpcJsTransport implements RpcTransport {
  readonly #methods = new Map<string, ServedMethod>();
  readonly #handlers = new Map<string, MethodHandler>();
  readonly #services = new Set<string>();
  readonly #environment: CallEnvironment;
  readonly #minPingGapMillis: number;
  readonly #http: Http2Listener | undefined;
  readonly #injector: ConnectionInjector;
  readonly #sockets = new Set<Socket>();
  readonly #connections = new WeakMap<ServerHttp2Session, ConnectionState>();
  /** Headers of the stream whose `stream` event is being delivered. */
  #headers: IncomingHttpHeaders = {};
  #connection: ConnectionState | undefined;
  /** The call that was created for that stream. */
  #call: UnaryCall | StreamingCall | undefined;
  readonly #clients: Clients;
  /** The socket whose `session` event is being delivered. */
  #accepted: Socket | undefined;
  #closing = false;
  #allClosed: (() => void) | undefined;

  constructor(options: RpcTransportOptions) {
    this.#environment = { clock: options.clock, checks: options.checks ?? [] };
    const keepAlive = options.keepAlive ?? DEFAULT_KEEP_ALIVE;
    this.#http = options.http;
    this.#clients = options.clients ?? new Clients({ clock: options.clock });
    this.#minPingGapMillis = keepAlive.minTimeMillis || LIBRARY_MIN_PING_GAP_MILLIS;
    const observer = options.observer ?? silentRpcObserver;
    for (const method of options.methods) {
      const { path, kind } = method;
      this.#methods.set(path, { method, observer: observer.observeMethod(path, kind) });
      this.#handlers.set(path, rawHandler(path));
      this.#services.add(path.slice(1, path.lastIndexOf('/')));
    }
    const server = new Server({
      'grpc.enable_channelz': 0,
      'grpc.max_receive_message_length': options.maxReceiveBytes ?? DEFAULT_MAX_RECEIVE_BYTES,
      'grpc.max_send_message_length': options.maxSendBytes ?? DEFAULT_MAX_SEND_BYTES,
      'grpc.max_concurrent_streams': options.maxConcurrentStreams ?? DEFAULT_MAX_STREAMS,
      ...serverPings(keepAlive),
      interceptors: [(definition, call) => this.#serve(definition.path, call)],
    });
    this.#injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    replaceMethodLookup(server, (path) => this.#handlers.get(path) ?? rawHandler(path));
    const http2Server = http2ServerOf(server);
    http2Server.on('session', (session) => this.#watchSession(session));
    const serveCall = takeStreamListener(http2Server);
    http2Server.on('stream', (stream: ServerHttp2Stream, headers, flags, rawHeaders) => {
      if (this.#http !== undefined && isSecure(stream.session) && !isCall(headers)) {
        serveHttp(this.#http, stream, headers, rawHeaders);
        return;
      }
      dropEndlessDeadline(headers);
      this.#headers = headers;
      this.#connection =
        stream.session === undefined
          ? undefined
          : this.#connections.get(stream.session as ServerHttp2Session);
      serveCall(stream, headers, flags, rawHeaders);
      this.#call?.countMemoryOf(stream);
      this.#call = undefined;
    });
  }

  accept(socket: Socket): void {
    if (this.#closing) {
      socket.destroy();
      return;
    }
    // Close the socket when the client ends its side. The session of a half-open socket would never
    // end.
    socket.allowHalfOpen = false;
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) this.#allClosed?.();
    });
    this.#accepted = socket;
    this.#injector.injectConnection(socket);
    this.#accepted = undefined;
  }

  async close(graceMillis: number): Promise<void> {
    this.#closing = true;
    this.#injector.drain(graceMillis);
    if (this.#sockets.size > 0) {
      const closed = new Promise<void>((resolve) => {
        this.#allClosed = resolve;
      });
      const timer = this.#environment.clock.setTimer(graceMillis, () => {
        for (const socket of this.#sockets) socket.destroy();
      });
      await closed;
      timer.cancel();
    }
    this.#injector.destroy();
  }

  #watchSession(session: ServerHttp2Session): void {
    if (this.#accepted === undefined) throw new Error('a session without a connection');
    const connection: ConnectionState = {
      account: this.#clients.of(this.#accepted),
      peer: remoteAddressOf(session.socket),
      local: localAddressOf(session.socket),
      commonName: verifiedCommonName(session.socket),
      pings: new PingPolicy(this.#minPingGapMillis),
      openCalls: 0,
    };
    this.#connections.set(session, connection);
    // Like etcd, do not limit pings on a TLS port that serves HTTP and gRPC together.
    if (this.#http !== undefined && isSecure(session)) return;
    session.on('ping', () => {
      const now = this.#environment.clock.monotonicMillis();
      if (connection.pings.allow(now, connection.openCalls) || session.destroyed) return;
      session.goaway(ENHANCE_YOUR_CALM, 0, Buffer.from('too_many_pings'));
      // Destroy the connection in the next turn, after the GOAWAY frame was sent.
      setImmediate(() => session.destroy(undefined, ENHANCE_YOUR_CALM));
    });
  }

  /** Serves the call directly, to avoid the Node streams in which grpc-js would wrap it. */
  #serve(path: string, call: ServerInterceptingCallInterface): ServerInterceptingCall {
    const served = this.#methods.get(path);
    if (served === undefined || this.#connection === undefined) {
      call.sendStatus({
        code: GrpcCode.Unimplemented,
        details: unknownMethod(path, this.#services),
      });
      return new DetachedCall(call);
    }
    const { method } = served;
    const shared = [served, call, this.#connection, this.#headers, this.#environment] as const;
    this.#call =
      method.kind === 'unary'
        ? new UnaryCall(method, ...shared)
        : new StreamingCall(method.handle, ...shared);
    return new DetachedCall(call);
  }
}

/**
 * Returned to grpc-js instead of the real call, so that grpc-js does not handle the call itself.
 */
class DetachedCall extends ServerInterceptingCall {
  override start(): void {}
}

function isSecure(session: { readonly socket: object } | undefined): boolean {
  return session !== undefined && 'encrypted' in session.socket;
}

/** Like etcd, accept any content type that contains `application/grpc`. */
function isCall(headers: IncomingHttpHeaders): boolean {
  return headers['content-type']?.includes('application/grpc') ?? false;
}

function serveHttp(
  listener: Http2Listener,
  stream: ServerHttp2Stream,
  headers: IncomingHttpHeaders,
  rawHeaders: readonly string[],
): void {
  listener(
    new Http2ServerRequest(stream, headers, {}, rawHeaders),
    new Http2ServerResponse(stream),
  );
}

function serverPings(keepAlive: KeepAliveOptions): Record<string, number> {
  const { intervalMillis, timeoutMillis } = keepAlive;
  if (intervalMillis === 0 || timeoutMillis === 0) return {};
  const longest = 2 ** 31 - 1;
  return {
    'grpc.keepalive_time_ms': Math.min(intervalMillis, longest),
    'grpc.keepalive_timeout_ms': Math.min(timeoutMillis, longest),
  };
}

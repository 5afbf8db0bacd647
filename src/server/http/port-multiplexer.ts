import http from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import type { Logger } from '../../base/logger.js';
import { MINUTE } from '../../base/period.js';
import type { Clock } from '../../base/platform/time/clock.js';
import { setImmediate } from '../../base/platform/time/real-timers.js';
import type { RpcTransport } from '../../protocol/grpc/transport.js';
import { type MemberUrl, remoteAddressOf } from '../../protocol/net/address.js';
import { type ListenerTls, TlsAcceptor } from '../../protocol/tls/server/tls-acceptor.js';
import type { ConnectionKind, ConnectionRoom } from './connection-room.js';
import { type Listener, type ListenOptions, listen } from './listener.js';

/** The protocol of a connection, according to its first bytes. */
type SniffedProtocol = 'http1' | 'http2' | 'tls' | 'unknown' | 'undecided';

const HTTP2_PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');

/** Maximum length of a request line that is recognized as HTTP/1. */
const MAX_REQUEST_LINE_BYTES = 4096;

const NEWLINE = 0x0a;
/** First byte of a TLS handshake record. */
const TLS_HANDSHAKE = 0x16;

/**
 * Time limit for a client to send the first bytes of a connection, and the headers of a request.
 */
const HEADER_TIMEOUT_MILLIS = 5 * MINUTE;

/**
 * Maximum number of connections that wait for {@link PortMultiplexer.start}, or to be admitted;
 * further ones are closed at once.
 */
const MAX_PARKED_CONNECTIONS = 4096;

export type WebSocketListener = (
  request: http.IncomingMessage,
  socket: Duplex,
  head: Buffer,
) => void;

/**
 * Is told of a new connection, and again when it has a TLS socket. The connection waits until
 * `proceed` is called.
 * @param replaced the TCP socket below a TLS socket
 */
export type InterceptConnection = (socket: Socket, proceed: () => void, replaced?: Socket) => void;

/** Decides whether a new TCP connection is served. One that is not gets no byte. */
export type AdmitConnection = (socket: Socket, kind: ConnectionKind) => Promise<boolean>;

export interface PortMultiplexerOptions {
  /** Absent: all are served. The mode of a unix socket decides who may connect to it. */
  readonly admit?: AdmitConnection | undefined;
  readonly intercept?: InterceptConnection | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Serves HTTP/2 connections; absent: they are closed. */
  readonly rpc?: RpcTransport;
  /** Serves HTTP/1.x requests; absent: their connections are closed. */
  readonly http?: http.RequestListener;
  /** Handles WebSocket handshakes. If it is absent, they are treated as ordinary requests. */
  readonly webSocket?: WebSocketListener | undefined;
  /** Maximum number of connections per listener; further ones are closed at once. */
  readonly maxConnections?: number | undefined;
  /** See {@link ListenOptions}; default: false. */
  readonly reusesPort?: boolean | undefined;
  /** Limits the connections of all listeners of a server together; absent: no limit. */
  readonly room?: ConnectionRoom;
  /** The kind of these listeners; default: client. */
  readonly kind?: ConnectionKind;
  /**
   * How long a connection may be idle, ms. If absent, there is no limit, except five minutes for
   * the first request.
   */
  readonly idleMillis?: number;
}

/** Protocols of a listener. */
interface Security {
  /** Undefined: no TLS. */
  readonly tls: TlsAcceptor | undefined;
  /** Whether plaintext is accepted, possibly in addition to TLS. */
  readonly isPlain: boolean;
}

const PLAINTEXT: Security = { tls: undefined, isPlain: true };

/**
 * A request whose `upgrade` property is true only for a WebSocket handshake. Without this class, a
 * server with an `upgrade` listener would truncate the body of requests that offer an upgrade to
 * HTTP/2 (`h2c`).
 */
class SelectiveUpgrade extends http.IncomingMessage {
  declare isUpgrade: boolean;

  get upgrade(): boolean {
    return this.isUpgrade && this.headers.upgrade?.toLowerCase() === 'websocket';
  }

  /** Node sets this property before it has read the headers. */
  set upgrade(isUpgrade: boolean) {
    this.isUpgrade = isUpgrade;
  }
}

/**
 * Serves gRPC and HTTP on the same listeners. Plaintext connections are distinguished by their
 * first bytes, TLS connections by the negotiated protocol (ALPN). The multiplexer owns its
 * listeners and all connections that they accept.
 */
export class PortMultiplexer {
  readonly #options: PortMultiplexerOptions;
  readonly #intercept: InterceptConnection;
  readonly #http: http.Server;
  readonly #listeners: Listener[] = [];
  /** Connections whose protocol is not known yet. */
  readonly #undecided = new Map<Socket, Security>();
  /** The connections in `#undecided`, and the connections that use HTTP/1. */
  readonly #sockets = new Set<Socket>();
  /** The number of connections that wait for `admit`. */
  #screened = 0;
  #started = false;
  #closing = false;
  #allClosed: (() => void) | undefined;

  constructor(options: PortMultiplexerOptions) {
    this.#options = options;
    this.#intercept = options.intercept ?? ((_socket, proceed) => proceed());
    const { idleMillis: keepAliveTimeout = 0, webSocket } = options;
    this.#http = http.createServer(
      { keepAliveTimeout, requestTimeout: 0, IncomingMessage: SelectiveUpgrade },
      options.http,
    );
    if (webSocket !== undefined) this.#http.on('upgrade', webSocket);
    this.#http.on('request', (_request, response) => {
      response.once('close', () => {
        // While the server is closing, also close the keep-alive connection of this request. Do it
        // in the next turn, after the response was sent.
        if (this.#closing) setImmediate(() => this.#http.closeIdleConnections());
      });
    });
    this.#http.headersTimeout = HEADER_TIMEOUT_MILLIS;
    // Node starts to track connections and their timeouts at this event. The event must be emitted
    // here, because this HTTP server never listens on a port.
    this.#http.emit('listening');
  }

  /**
   * Binds a listener. Connections are accepted at once but served only after {@link start}.
   * @param tls undefined: plaintext
   * @param isPlain whether a TLS listener also accepts plaintext on the same address
   * @throws ListenError
   */
  async listen(url: MemberUrl, tls?: ListenerTls, isPlain = false): Promise<Listener> {
    const security = tls === undefined ? PLAINTEXT : { tls: this.#acceptor(tls), isPlain };
    const admit = url.scheme.startsWith('unix') ? undefined : this.#options.admit;
    const serve = (socket: Socket) => this.#intercept(socket, () => this.#accept(socket, security));
    const listener = await listen(url, {
      maxConnections: this.#options.maxConnections,
      reusesPort: this.#options.reusesPort,
      startsPaused: admit !== undefined,
      onConnection: admit ? (socket) => void this.#screen(socket, admit, serve) : serve,
    });
    this.#listeners.push(listener);
    return listener;
  }

  async #screen(socket: Socket, admit: AdmitConnection, serve: (socket: Socket) => void) {
    const { kind = 'client', logger } = this.#options;
    if (this.#screened >= MAX_PARKED_CONNECTIONS) return void socket.destroy();
    this.#screened++;
    const isAdmitted = await admit(socket, kind).catch((error: unknown) => {
      logger.warn('cannot tell who has connected', { error: String(error) });
      return false;
    });
    this.#screened--;
    if (!isAdmitted) return void socket.destroy();
    socket.read(0);
    serve(socket);
  }

  /**
   * Creates the acceptor for TLS connections. Clients can choose HTTP/2 (ALPN) if gRPC is served,
   * and HTTP/1.1 unless only gRPC is served.
   */
  #acceptor(tls: ListenerTls): TlsAcceptor {
    const { rpc, http: handler, logger } = this.#options;
    const protocols = [
      ...(rpc === undefined ? [] : ['h2']),
      ...(rpc !== undefined && handler === undefined ? [] : ['http/1.1']),
    ];
    return new TlsAcceptor({
      tls,
      protocols,
      logger,
      onSecure: (socket, raw) =>
        this.#intercept(socket, () => this.#acceptSecure(socket, raw), raw),
    });
  }

  /** Starts to serve connections. */
  start(): void {
    if (this.#started) return;
    this.#started = true;
    for (const [socket, security] of this.#undecided) this.#decide(socket, security);
  }

  /**
   * Stops accepting connections, waits up to `graceMillis` for open requests and calls, then closes
   * their connections. Closes the RPC transport, too.
   */
  async close(graceMillis: number): Promise<void> {
    this.#closing = true;
    const { rpc } = this.#options;
    await Promise.all([
      ...this.#listeners.map((listener) => listener.close()),
      this.#closeHttp(graceMillis),
      rpc?.close(graceMillis),
    ]);
  }

  async #closeHttp(graceMillis: number): Promise<void> {
    for (const socket of this.#undecided.keys()) socket.destroy();
    this.#http.close();
    this.#http.closeIdleConnections();
    if (this.#sockets.size === 0) return;
    const closed = new Promise<void>((resolve) => {
      this.#allClosed = resolve;
    });
    const timer = this.#options.clock.setTimer(graceMillis, () => {
      for (const socket of this.#sockets) socket.destroy();
    });
    await closed;
    timer.cancel();
  }

  #accept(socket: Socket, security: Security): void {
    const { room, kind = 'client' } = this.#options;
    if (this.#closing || room?.admit(socket, kind) === false) {
      socket.destroy();
      return;
    }
    this.#track(socket);
    if (!this.#started && this.#undecided.size >= MAX_PARKED_CONNECTIONS) {
      socket.destroy();
      return;
    }
    this.#undecided.set(socket, security);
    if (this.#started) this.#decide(socket, security);
  }

  #track(socket: Socket): void {
    socket.on('error', (error) => {
      this.#options.logger.debug('connection failed', {
        'remote-addr': remoteAddressOf(socket),
        error,
      });
    });
    this.#sockets.add(socket);
    socket.once('close', () => this.#forget(socket));
  }

  #decide(socket: Socket, { tls, isPlain }: Security): void {
    if (isPlain) this.#sniff(socket, tls);
    else if (tls !== undefined) this.#secure(socket, tls);
  }

  #secure(socket: Socket, tls: TlsAcceptor): void {
    if (this.#options.rpc?.acceptTls?.(socket) !== true) tls.accept(socket);
  }

  /** Serves an HTTP/1 connection whose TLS handshake was performed by another thread. */
  acceptHttp(socket: Socket): void {
    this.#track(socket);
    if (this.#closing || this.#options.http === undefined) socket.destroy();
    else this.#http.emit('connection', socket);
  }

  /**
   * Serves a connection after its TLS handshake. From now on the TLS socket is tracked instead of
   * the TCP socket.
   */
  #acceptSecure(socket: TLSSocket, raw: Socket | undefined): void {
    const { rpc, http: handler } = this.#options;
    if (this.#closing) {
      socket.destroy();
      return;
    }
    this.#track(socket);
    if (raw !== undefined) this.#forget(raw);
    if (socket.alpnProtocol === 'h2' && rpc !== undefined) {
      this.#forget(socket);
      rpc.accept(socket);
    } else if (handler !== undefined) {
      this.#http.emit('connection', socket);
    } else {
      // Use `destroySoon`, so that the last message of a TLS 1.2 handshake is still sent.
      socket.destroySoon();
    }
  }

  #forget(socket: Socket): void {
    this.#undecided.delete(socket);
    this.#sockets.delete(socket);
    if (this.#sockets.size === 0) this.#allClosed?.();
  }

  #sniff(socket: Socket, tls: TlsAcceptor | undefined): void {
    let head: Buffer = Buffer.alloc(0);
    const { clock, idleMillis = HEADER_TIMEOUT_MILLIS } = this.#options;
    const timer = clock.setTimer(idleMillis, () => socket.destroy());
    const stop = (): void => {
      timer.cancel();
      socket.off('readable', onReadable);
      socket.off('end', onEnd);
      socket.off('close', stop);
    };
    const onReadable = (): void => {
      const chunk: Buffer | null = socket.read();
      if (chunk === null) return;
      head = head.length === 0 ? chunk : Buffer.concat([head, chunk]);
      const protocol = sniffProtocol(head);
      if (protocol === 'undecided') return;
      stop();
      this.#undecided.delete(socket);
      if (protocol === 'tls' && tls !== undefined) {
        this.#undecided.set(socket, PLAINTEXT);
        socket.unshift(head);
        this.#secure(socket, tls);
      } else if (protocol === 'http1' || protocol === 'http2') {
        this.#route(socket, head, protocol);
      } else {
        socket.destroy();
      }
    };
    const onEnd = (): void => void socket.destroy();
    socket.on('readable', onReadable);
    socket.on('end', onEnd);
    socket.on('close', stop);
  }

  #route(socket: Socket, head: Buffer, protocol: 'http1' | 'http2'): void {
    const { rpc, http: handler } = this.#options;
    if (this.#closing) {
      socket.destroy();
    } else if (protocol === 'http2' && rpc !== undefined) {
      socket.unshift(head);
      this.#forget(socket);
      rpc.accept(socket);
    } else if (protocol === 'http1' && handler !== undefined) {
      socket.unshift(head);
      this.#http.emit('connection', socket);
    } else {
      socket.destroy();
    }
  }
}

/** Detects the protocol from the bytes received so far; `undecided` means that more are needed. */
function sniffProtocol(head: Buffer): SniffedProtocol {
  if (head[0] === TLS_HANDSHAKE) return 'tls';
  const length = Math.min(head.length, HTTP2_PREFACE.length);
  if (head.subarray(0, length).equals(HTTP2_PREFACE.subarray(0, length))) {
    return length === HTTP2_PREFACE.length ? 'http2' : 'undecided';
  }
  const end = head.subarray(0, MAX_REQUEST_LINE_BYTES).indexOf(NEWLINE);
  if (end < 0) return head.length < MAX_REQUEST_LINE_BYTES ? 'undecided' : 'unknown';
  const line = head.toString('latin1', 0, end).replace(/\r$/, '');
  return /^[^ ]+ .* HTTP\/1\.\d+$/.test(line) ? 'http1' : 'unknown';
}

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { type Duplex, Readable } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import type { Logger } from '../../base/logger.js';
import type { ClientAccount } from '../../protocol/grpc/clients/client-account.js';
import type { Clients } from '../../protocol/grpc/clients/clients.js';
import { ConnectionMemory } from '../../protocol/grpc/clients/connection-memory.js';
import { refuseUpgrade } from '../../protocol/net/responses.js';
import type { AccessControl } from '../http/access-control.js';
import { gatewayPath } from '../http/gateway-path.js';
import type { JsonGateway } from './json-gateway.js';
import type { GatewayReply } from './reply.js';

/** `write` returns a promise once this many bytes are buffered for a slow client. */
const BUFFERED_BYTES = 64 * 1024;
/** WebSocket close code for a connection that has ended normally. */
const NORMAL_CLOSURE = 1000;

const NEWLINE = Buffer.from('\n');
/** The subprotocol of clients that send a token: `Sec-WebSocket-Protocol: Bearer, TOKEN`. */
const BEARER = 'Bearer';
/** Size of the header and mask of a ping or pong from a client, bytes. */
const CONTROL_HEADER_BYTES = 6;

export interface GatewaySocketsOptions {
  readonly gateway: JsonGateway;
  readonly clients: Clients;
  readonly access: AccessControl;
  readonly logger: Logger;
  /** Maximum size of a message, bytes. The connection of a client that sends more is closed. */
  readonly maxMessageBytes: number;
}

/**
 * Serves the gateway over WebSockets: each message is one line of the request's body, and each line
 * of the response is one message.
 */
export class GatewaySockets {
  readonly #options: GatewaySocketsOptions;
  readonly #server: WebSocketServer;

  constructor(options: GatewaySocketsOptions) {
    this.#options = options;
    this.#server = new WebSocketServer({
      noServer: true,
      clientTracking: false,
      perMessageDeflate: false,
      maxPayload: options.maxMessageBytes,
      handleProtocols: (protocols) => {
        const [first = ''] = protocols;
        return first.startsWith(BEARER) ? BEARER : false;
      },
    });
  }

  /** Answers a handshake. */
  accept(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const refusal = this.#options.access.refusal(request);
    const path = gatewayPath(request.url ?? '');
    if (refusal !== undefined) refuseUpgrade(socket, refusal.status, refusal.text);
    else if (!path.startsWith('/v3/')) refuseUpgrade(socket, 404, '404 page not found');
    else {
      this.#server.handleUpgrade(request, socket, head, (client) => {
        void this.#serve(path, request, client);
      });
    }
  }

  async #serve(path: string, request: IncomingMessage, client: WebSocket): Promise<void> {
    const account = this.#options.clients.of(request.socket);
    const peer = account.address;
    countUnfinished(request.socket, client, account);
    client.on('error', (error) => {
      this.#options.logger.debug('WebSocket failed', { 'remote-addr': peer, error });
    });
    const { headers } = request;
    const body = lines(client);
    const call = { method: 'POST', path, headers: passedHeaders(headers), body, peer, account };
    await this.#options.gateway.serve(call, new SocketReply(client));
    // Discard what follows, so that the client's half of the closing handshake is read.
    body.resume();
  }
}

/** Counts the part of a message that the WebSocket library keeps until the rest has arrived. */
function countUnfinished(socket: Duplex, client: WebSocket, account: ClientAccount): void {
  const memory = new ConnectionMemory(account);
  let bytes = 0;
  const set = (total: number): void => {
    bytes = socket.destroyed ? 0 : Math.max(total, 0);
    memory.set(bytes);
  };
  const skip = ({ length }: Buffer): void => set(bytes - length - CONTROL_HEADER_BYTES);
  socket.prependListener('data', ({ length }: Buffer) => set(bytes + length));
  socket.once('close', () => set(0));
  client.on('message', () => set(0));
  client.on('ping', skip);
  client.on('pong', skip);
}

/** Returns the messages of a client as one stream, with a line break after each message. */
function lines(client: WebSocket): Readable {
  const body = new Readable({ read: () => client.resume() });
  client.on('message', (message: Buffer) => {
    if (!body.push(Buffer.concat([message, NEWLINE]))) client.pause();
  });
  client.once('close', () => body.push(null));
  return body;
}

/**
 * Returns the headers that are passed on. Browsers cannot set `Authorization`, so the token is in a
 * cookie or in the list of subprotocols.
 */
function passedHeaders(headers: IncomingHttpHeaders): IncomingHttpHeaders {
  const { origin, referer, cookie = '', 'sec-websocket-protocol': protocols = '' } = headers;
  const token =
    /(?:^|;)\s*token="?([^;"]*)/.exec(cookie)?.[1] ?? /Bearer,(.*)/.exec(protocols)?.[1]?.trim();
  return {
    ...(origin === undefined ? {} : { origin }),
    ...(referer === undefined ? {} : { referer }),
    ...(token === undefined ? {} : { authorization: `${BEARER} ${token}` }),
  };
}

/** A response over a WebSocket: each line is a message. No status or headers are sent. */
class SocketReply implements GatewayReply {
  readonly gone: AbortSignal;
  readonly #socket: WebSocket;
  /** Whether the current line has been sent only in part. */
  #isOpen = false;

  constructor(socket: WebSocket) {
    this.#socket = socket;
    const gone = new AbortController();
    this.gone = gone.signal;
    socket.once('close', () => gone.abort());
  }

  send(_status: number, _headers: object, text: string): void {
    void this.write(text);
    this.end();
  }

  begin(): void {}

  write(text: string): Promise<void> | undefined {
    if (this.gone.aborted) return undefined;
    const isEnd = text.endsWith('\n');
    this.#isOpen = !isEnd;
    let sent: () => void = () => {};
    const promise = new Promise<void>((resolve) => {
      sent = resolve;
    });
    // The callback gets an error if the connection is lost; then `gone` is aborted, too.
    this.#socket.send(isEnd ? text.slice(0, -1) : text, { fin: isEnd }, () => sent());
    return this.#socket.bufferedAmount < BUFFERED_BYTES ? undefined : promise;
  }

  end(): void {
    if (this.gone.aborted) return;
    if (this.#isOpen) this.#socket.send('', { fin: true });
    this.#socket.close(NORMAL_CLOSURE);
  }
}

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import { type Duplex, Readable } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import type { Logger } from '../../base/logger.js';
import { remoteAddressOf } from '../../protocol/net/address.js';
import { refuseUpgrade } from '../../protocol/net/responses.js';
import type { AccessControl } from '../http/access-control.js';
import { gatewayPath } from '../http/gateway-path.js';
import type { JsonGateway } from './json-gateway.js';
import { SocketReply } from './socket-reply.js';

const NEWLINE = Buffer.from('\n');
/** The subprotocol of clients that send a token: `Sec-WebSocket-Protocol: Bearer, TOKEN`. */
const BEARER = 'Bearer';

export interface GatewaySocketsOptions {
  readonly gateway: JsonGateway;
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
    const peer = remoteAddressOf(request.socket);
    client.on('error', (error) => {
      this.#options.logger.debug('WebSocket failed', { 'remote-addr': peer, error });
    });
    const { headers } = request;
    const body = lines(client);
    const call = { method: 'POST', path, headers: passedHeaders(headers), body, peer };
    await this.#options.gateway.serve(call, new SocketReply(client));
    // Discard what follows, so that the client's half of the closing handshake is read.
    body.resume();
  }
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

import { type ClientRequest, request as openRequest, type RequestListener } from 'node:http';
import { pipeline } from 'node:stream';
import type { TLSSocket } from 'node:tls';
import { MessageChannel } from 'node:worker_threads';
import { presentedCertificates } from '../../protocol/tls/presented-certificates.js';
import { PortStream } from './port-stream.js';
import type { FromConnectionThread } from './thread-messages.js';

export type Tell = (message: FromConnectionThread, transfer?: readonly object[]) => void;

/** Opens a connection to the main thread's HTTP server on behalf of a client. */
function openHttp(client: TLSSocket, tell: Tell): PortStream {
  const { port1, port2 } = new MessageChannel();
  const { remoteAddress, remotePort, authorized } = client;
  const certificate = authorized ? presentedCertificates(client)[0] : undefined;
  tell({ kind: 'http', port: port2, client: { remoteAddress, remotePort, certificate } }, [port2]);
  return new PortStream(port1);
}

/** Passes a connection that uses HTTP/1 to the main thread. */
export function forwardConnection(socket: TLSSocket, tell: Tell): void {
  const main = openHttp(socket, tell);
  socket.pipe(main).pipe(socket);
  // `destroy` would discard the part of a response that a slow client has not received yet.
  main.once('close', () => socket.destroySoon());
  socket.once('close', () => main.destroy());
  // A client disconnect is not a server error.
  socket.on('error', () => main.destroy());
}

/** Returns a listener that passes HTTP/2 requests to the main thread, as HTTP/1 requests. */
export function requestForwarder(tell: Tell): RequestListener {
  return (request, response) => {
    const { method, url: path } = request;
    // Drop the `trailer` header: Node throws if a request without a body announces trailers, and no
    // handler reads trailers.
    const { trailer: _trailer, ...headers } = request.headers;
    const refuse = (status: number): void => {
      // Send a status instead of destroying the response, which would leave the HTTP/2 stream open.
      if (!response.headersSent) response.writeHead(status);
      response.end();
    };
    let forwarded: ClientRequest;
    try {
      forwarded = openRequest({
        method,
        path,
        headers: { ...headers, connection: 'close' },
        createConnection: () => openHttp(request.socket as TLSSocket, tell),
      });
    } catch {
      // HTTP/1 cannot express every method and path, for example a path with a space.
      refuse(400);
      return;
    }
    forwarded.on('error', () => refuse(503));
    forwarded.on('response', (answer) => {
      response.writeHead(answer.statusCode ?? 500, answer.headers);
      response.flushHeaders();
      pipeline(answer, response, () => {});
    });
    response.once('close', () => forwarded.destroy());
    request.pipe(forwarded);
  };
}

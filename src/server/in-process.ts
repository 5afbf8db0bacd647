import type { Socket } from 'node:net';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import { Client } from '../client/client.js';
import { connectorOver } from '../client/transport/given-socket.js';
import type { EtcdServer } from './server.js';
import { PortStream } from './threads/port-stream.js';

/* Connections to a server in the same process. They have no address, so nobody else can make one. */

/** Has what the code for HTTP/2 uses of a socket. */
class InProcessSocket extends PortStream {
  readonly #port: MessagePort;

  constructor(port: MessagePort) {
    super(port);
    this.#port = port;
  }

  ref(): void {
    this.#port.ref();
  }

  unref(): void {
    this.#port.unref();
  }

  destroySoon(): void {
    this.end(() => this.destroy());
  }
}

/** Gives one end of a new connection to `accept`, and returns the other. */
export function connectInProcess(accept: (socket: Socket) => void): Socket {
  const { port1, port2 } = new MessageChannel();
  accept(new InProcessSocket(port1) as unknown as Socket);
  return new InProcessSocket(port2) as unknown as Socket;
}

/** Returns a client that needs no TLS, whatever the server's ports ask for. The caller closes it. */
export function inProcessClient(server: Pick<EtcdServer, 'acceptRpc'>): Client {
  const connector = connectorOver(() => connectInProcess((socket) => server.acceptRpc(socket)));
  return new Client({ endpoints: ['temporary-server'], environment: {}, connector });
}

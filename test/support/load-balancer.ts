import { connect, createServer, type Socket } from 'node:net';
import { listenOnLoopback } from './loopback.js';

/** A TCP proxy in front of several servers. */
export interface LoadBalancer {
  /** `127.0.0.1:PORT`. */
  readonly endpoint: string;
  close(): void;
}

/** Starts a proxy that forwards connections to the servers in round-robin order. */
export async function startLoadBalancer(endpoints: readonly string[]): Promise<LoadBalancer> {
  const sockets = new Set<Socket>();
  let connections = 0;
  const server = createServer((socket) => {
    const [host = '', port] = endpoints[connections++ % endpoints.length]?.split(':') ?? [];
    const upstream = connect(Number(port), host);
    for (const [from, to] of [
      [socket, upstream],
      [upstream, socket],
    ] as const) {
      sockets.add(from);
      from.pipe(to);
      from.on('error', () => to.destroy()).on('close', () => to.destroy());
    }
  });
  const port = await listenOnLoopback(server);
  const close = (): void => {
    server.close();
    for (const socket of sockets) socket.destroy();
  };
  return { endpoint: `127.0.0.1:${port}`, close };
}

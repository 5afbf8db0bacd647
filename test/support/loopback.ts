import { createServer, type Server } from 'node:net';
import { stablePort } from './stable-port.js';

/** Starts a server on a free TCP port of the loopback interface and returns the port. */
export async function listenOnLoopback(server: Server): Promise<number> {
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject);
    server.listen(0, '127.0.0.1', resolve);
  });
  const address = server.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  return address.port;
}

/** Finds a TCP port of the loopback interface that is free, and that no other test worker uses. */
export const freePort = stablePort;

/** An address on which nothing listens until the test itself opens a listener there. */
export interface RefusingAddress {
  readonly host: string;
  readonly port: number;
  /** `host:port`. */
  readonly text: string;
  /** Lets other programs use the port again. */
  release(): void;
}

/**
 * Returns an address on 127.0.0.2 that refuses connections. A server listens on the same port of
 * 127.0.0.1, so that the system does not give the port to another program.
 */
export async function refusingAddress(): Promise<RefusingAddress> {
  const server = createServer((socket) => socket.destroy());
  const port = await listenOnLoopback(server);
  // Lets the process exit even if a test does not release the address.
  server.unref();
  const host = '127.0.0.2';
  return { host, port, text: `${host}:${port}`, release: () => server.close() };
}

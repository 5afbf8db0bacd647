import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { isErrno } from '../base/platform/errno.js';
import { ToolError } from '../base/tool-error.js';
import { LOOPBACK } from './settings.js';

/**
 * Binds a port of the loopback interface, and returns its number.
 * @throws ToolError if the port is in use
 */
export async function listenOnLoopback(server: Server, port = 0): Promise<number> {
  await once(server.listen(port, LOOPBACK), 'listening').catch((error: unknown) => {
    if (!isErrno(error, 'EADDRINUSE')) throw error;
    throw new ToolError('failed', `listen tcp ${LOOPBACK}:${port}: bind: address already in use`);
  });
  return (server.address() as AddressInfo).port;
}

/** Checks that these ports are free at the moment, and replaces each 0 with another free port. */
export async function freePorts(wanted: readonly number[]): Promise<number[]> {
  const servers = wanted.map(() => createServer((socket) => socket.destroy()));
  try {
    const ports: number[] = [];
    for (const [at, server] of servers.entries())
      ports.push(await listenOnLoopback(server, wanted[at]));
    return ports;
  } finally {
    for (const server of servers) server.close();
  }
}

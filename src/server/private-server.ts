import { startServer } from './server.js';
import { type PrivateServer, startWithoutPorts } from './without-ports.js';

/**
 * Starts a cluster of one member in this process. It listens nowhere, neither for clients nor for
 * peers, so no other process can read its data.
 * @param dataDirectory by default the server is empty, and in memory
 * @throws the errors of `startServer`
 */
export function startPrivateServer(
  dataDirectory?: string,
  flags: readonly string[] = [],
): Promise<PrivateServer> {
  return startWithoutPorts(startServer, dataDirectory, flags);
}

import { silentLogger } from '../base/logger.js';
import type { Client } from '../client/client.js';
import { pageOver } from '../client/transport/given-socket.js';
import { parseServerConfig } from './config/parse-server-config.js';
import { connectInProcess, inProcessClient } from './in-process.js';
import { memoryPlatform, nodePlatform } from './platform.js';
import { startServer } from './server.js';

/** A server for a command's own use. */
export interface PrivateServer {
  readonly client: Client;
  /** Returns the page `/metrics`. */
  metrics(): Promise<string>;
  /** Closes the client too. */
  stop(): Promise<void>;
}

/**
 * Starts a cluster of one member in this process. It listens nowhere, neither for clients nor for
 * peers, so no other process can read its data.
 * @param dataDirectory by default the server is empty, and in memory
 * @throws the errors of `startServer`
 */
export async function startPrivateServer(
  dataDirectory?: string,
  flags: readonly string[] = [],
): Promise<PrivateServer> {
  const parsed = parseServerConfig(
    [...flags, `--data-dir=${dataDirectory ?? '/etcd'}`],
    {},
    () => '',
  );
  if (parsed.kind === 'exit') throw new Error(`invalid flags of a server: ${flags.join(' ')}`);
  let failure: { readonly error: unknown } | undefined;
  let client: Client | undefined;
  const server = await startServer({
    config: {
      ...parsed.config,
      listenClientUrls: [],
      listenClientHttpUrls: [],
      listenMetricsUrls: [],
      listenPeerUrls: [],
    },
    logger: silentLogger,
    platform: dataDirectory === undefined ? memoryPlatform() : nodePlatform,
    runtimeVersion: 'node',
    onFatal: (error) => {
      failure = { error };
      // Its calls would wait for a server that does not come back.
      client?.close();
    },
  });
  client = inProcessClient(server);
  return {
    client,
    metrics: () => pageOver(connectInProcess(server.acceptHttp), '/metrics'),
    async stop() {
      client?.close();
      await server.stop();
      if (failure !== undefined) throw failure.error;
    },
  };
}

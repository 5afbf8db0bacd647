import type { Logger } from '../base/logger.js';
import { silentLogger } from '../base/logger.js';
import type { Client } from '../client/client.js';
import { pageOver } from '../client/transport/given-socket.js';
import { parseServerConfig } from './config/parse-server-config.js';
import type { ServerConfig } from './config/server-config.js';
import { connectInProcess, type InProcessServer, inProcessClient } from './in-process.js';
import { memoryPlatform, nodePlatform, type ServerPlatform } from './platform.js';

/** A server for a command's own use. */
export interface PrivateServer {
  readonly client: Client;
  /** Returns the page `/metrics`. */
  metrics(): Promise<string>;
  /** Closes the client too. */
  stop(): Promise<void>;
}

/** `startServer`. It is passed in, because a server that drills its backups calls this file. */
type StartServer = (options: {
  readonly config: ServerConfig;
  readonly logger: Logger;
  readonly platform: ServerPlatform;
  readonly runtimeVersion: string;
  readonly onFatal: (error: unknown) => void;
}) => Promise<InProcessServer & { stop(): Promise<void> }>;

/** The work of `startPrivateServer`. */
export async function startWithoutPorts(
  startServer: StartServer,
  dataDirectory: string | undefined,
  flags: readonly string[],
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

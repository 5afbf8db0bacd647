import type { Logger } from '../base/logger.js';
import { openSocketDuplication } from '../base/platform/network/duplicate-socket.js';
import { type CreateTransport, transportFactory } from '../protocol/grpc/create-transport.js';
import type { ListenerTls } from '../protocol/tls/server/tls-acceptor.js';
import type { ServerConfig } from './config/server-config.js';
import type { ConnectionRoom } from './http/connection-room.js';
import type { ServerPlatform } from './platform.js';
import type { ServerPorts } from './server-ports.js';
import { threadTls } from './threads/thread-tls.js';
import { ThreadedTransport } from './threads/threaded-transport.js';

/** The parts of a server that its connection threads need. */
export interface ThreadedServer {
  readonly config: ServerConfig;
  readonly platform: ServerPlatform;
  readonly logger: Logger;
  readonly room: ConnectionRoom;
  /** The TLS settings of the client listeners. */
  readonly tls: ListenerTls | undefined;
  readonly ports: Pick<ServerPorts, 'acceptClientHttp'>;
}

/**
 * Returns a function that creates the transport with the connection threads of `--threads`, or
 * undefined if this machine cannot pass connections to threads.
 */
export async function openClientThreads(
  server: ThreadedServer,
): Promise<CreateTransport | undefined> {
  const { config, platform, logger, room, tls, ports } = server;
  const { threads } = config;
  const program = platform.workerProgram('server/threads/connection-worker.js');
  const duplicate = await openSocketDuplication();
  if (program === undefined || duplicate === undefined) {
    logger.warn('--threads has no effect: it needs Node.js on Linux, and the npm package koffi');
    return undefined;
  }
  const createLocal = await transportFactory('builtin');
  return (all) => {
    const { http, ...options } = all;
    logger.info('serving client connections on threads', { threads });
    return new ThreadedTransport({
      ...options,
      threads,
      program,
      duplicate,
      createLocal: () => createLocal(all),
      logger,
      room,
      tls: tls && threadTls(tls, config.clientTls),
      serveHttp: http && ((socket) => ports.acceptClientHttp(socket)),
    });
  };
}

import { type Logger, silentLogger } from '../base/logger.js';
import { standardStreams } from '../base/platform/process/standard-streams.js';
import type { ServerConfig } from '../server/config/server-config.js';
import type { ServerPlatform } from '../server/platform.js';
import { type EtcdServer, startServer } from '../server/server.js';

export interface StartOptions {
  readonly logger: Logger | undefined;
  readonly platform: ServerPlatform;
  /** Aborting this signal stops the member, even during startup. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Starts a member in this process.
 * @throws Error if a port or the directory cannot be used
 */
export function startConfigured(
  config: ServerConfig,
  { logger = silentLogger, platform, signal }: StartOptions,
): Promise<EtcdServer> {
  return startServer({
    config,
    logger,
    platform,
    runtimeVersion: 'node',
    signal,
    stdout: standardStreams.stdout,
    onFatal: (error) => logger.fatal('the test server has failed', { error: String(error) }),
  });
}
